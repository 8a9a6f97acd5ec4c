# The configuration of bellhop in compose.yaml. ${...} are the variables that it has there.
broker:
  url: amqp://rabbitmq:5672
  username: ${RABBITMQ_USER}
  password: ${RABBITMQ_PASSWORD}
stores:
  claims: { type: filesystem, path: /var/lib/bellhop/claims, retention: 7d, timeout: 2m }
claim_check: { inline_fallback: 8MiB } # through the broker while the store is down
pipelines:
  fulfilment: { steps: [validate, dispatch], advance: publish, declare: true }
routes:
  - { name: orders, match: { exchange: orders }, slip: { pipeline: fulfilment } }
