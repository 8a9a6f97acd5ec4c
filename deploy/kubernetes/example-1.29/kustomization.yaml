# The example for a cluster without admission policies: here the component adds bellhop.
#
#   kubectl apply -k deploy/kubernetes/example-1.29
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ../example
components:
  - ../component
patches:
  - path: mounts.yaml
# Where the image is:
# images:
#   - { name: bellhop, newName: registry.example.com/bellhop }
