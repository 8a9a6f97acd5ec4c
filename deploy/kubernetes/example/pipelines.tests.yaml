# What pipelines.yaml must do. In CI: bellhop check --shared --strict pipelines.yaml --tests pipelines.tests.yaml
- name: an order is validated, then invoiced
  publish: { exchange: orders, routing_key: order.new }
  expect: { route: orders, steps: [validate, invoice] }
- name: other keys pass by
  publish: { exchange: orders, routing_key: customer.new }
  expect: { route: none, exchange: orders }
- name: a failed invoice is tried twice more
  publish: { queue: fulfilment.invoice }
  expect: { retry: [10s, 1m] }
