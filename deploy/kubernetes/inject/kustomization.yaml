# Adds bellhop to every new pod of the cluster that has the label `bellhop: inject`. For Kubernetes 1.36 or later.
#
#   kubectl apply -k deploy/kubernetes/inject
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - policy.yaml
  - annotations.yaml
  - fit.yaml
