# Two services that share one pipeline: orders in Node, and billing in Python. Their pods get bellhop from ../inject.
#
#   kubectl apply -k deploy/kubernetes/example
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - orders.yaml
  - billing.yaml
  - claims.yaml
  - secret.yaml
  - rabbitmq.yaml # for trials; leave it out where there is a broker
configMapGenerator:
  - { name: bellhop, files: [orders/bellhop.yaml] }
  - { name: billing, files: [billing/bellhop.yaml] }
  - { name: pipelines, files: [pipelines.yaml] }
generatorOptions:
  # Kustomize would not put the hash into the annotations. bellhop reads a changed file by itself (admin.watch).
  disableNameSuffixHash: true
# Where the images are:
# images:
#   - { name: orders, newName: registry.example.com/orders }
#   - { name: billing, newName: registry.example.com/billing }
