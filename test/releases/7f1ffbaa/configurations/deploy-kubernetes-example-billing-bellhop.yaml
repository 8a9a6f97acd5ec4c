# As ../orders/bellhop.yaml, with a port for pika, which cannot open a Unix socket.
include: [shared/pipelines.yaml]
service: billing
listen:
  - unix: /run/bellhop/bellhop.sock
  - { tcp: "127.0.0.1:5673", anonymous: true } # the pod's own loopback address
broker:
  url: amqp://rabbitmq:5672
  username: ${file:/run/secrets/bellhop/username}
  password: ${file:/run/secrets/bellhop/password}
stores:
  claims: { type: filesystem, path: /var/lib/bellhop/claims, retention: 30d, timeout: 2m }
claim_check: { inline_fallback: 8MiB } # through the broker while the store is down
admin:
  tcp: "0.0.0.0:9419"
  watch: true
log:
  format: json
