# A service, its bellhop and a RabbitMQ:
#
#   docker compose -f deploy/compose.yaml up --build     the log of the service shows its orders, sent and received
#   docker compose -f deploy/compose.yaml exec bellhop /usr/bin/bellhop status
#   docker compose -f deploy/compose.yaml down           (-v: and what they have stored)
#
# With an image that is there already: BELLHOP_IMAGE=NAME docker compose -f deploy/compose.yaml up
# Each waits until the one that it needs is healthy, and they stop in the reverse order: the service first, bellhop when it is gone.
# Copy the service `bellhop` for each service of yours, with a volume `run` of its own.
services:
  rabbitmq:
    image: rabbitmq:4.3 # the newest that bellhop is tested with
    hostname: rabbitmq # its data belongs to the node of this name
    environment:
      RABBITMQ_DEFAULT_USER: ${RABBITMQ_USER:-orders}
      RABBITMQ_DEFAULT_PASS: ${RABBITMQ_PASSWORD:-change-me}
    volumes:
      - rabbitmq:/var/lib/rabbitmq
    healthcheck:
      test: [CMD, rabbitmq-diagnostics, -q, check_port_listener, "5672"]
      interval: 5s
      timeout: 15s
      retries: 24
    restart: unless-stopped

  bellhop:
    image: ${BELLHOP_IMAGE:-bellhop}
    build: ..
    command: [run, --config, /etc/bellhop/bellhop.yaml] # or no file: BELLHOP_BROKER and BELLHOP_STORE below
    depends_on:
      rabbitmq: { condition: service_healthy }
    environment:
      RABBITMQ_USER: ${RABBITMQ_USER:-orders}
      RABBITMQ_PASSWORD: ${RABBITMQ_PASSWORD:-change-me}
    volumes:
      - ./compose:/etc/bellhop:ro # the folder, so that a reload sees a file that an editor has replaced
      - run:/run/bellhop
      - claims:/var/lib/bellhop/claims # a folder of the host instead needs `marker: existing` (docs/install.md, "Image")
    # Scratch files. This is memory: with large messages rather a volume, - scratch:/tmp above.
    tmpfs:
      - /tmp:mode=1777,size=512m
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    healthcheck:
      test: [CMD, /usr/bin/bellhop, health]
      interval: 2s
      timeout: 3s
      retries: 15
    restart: unless-stopped
    stop_grace_period: 25s # limits.drain_timeout (20 s), and some

  orders:
    build: { context: ., dockerfile: compose/Dockerfile }
    depends_on:
      bellhop: { condition: service_healthy }
    user: "1000:1000"
    group_add: ["10001"] # the group of bellhop's image, which may use the socket
    environment:
      BELLHOP_SOCKET: /run/bellhop/bellhop.sock
    volumes:
      - run:/run/bellhop:ro
    read_only: true
    restart: unless-stopped # also after bellhop's restart, which closes its connection

volumes:
  rabbitmq:
  run:
  claims:
