# The bellhop.yaml of every service includes this file.
pipelines:
  fulfilment: { steps: [validate, invoice], advance: ack, retry: [10s, 1m], declare: true }
routes:
  - { name: orders, match: { exchange: orders, routing_key: "order.#" }, slip: { pipeline: fulfilment } }
