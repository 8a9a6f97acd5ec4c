# The example's billing as Jobs, which KEDA starts while scans wait. It needs KEDA, ../inject and ../example.
#
#   kubectl scale deployment/billing --replicas 0 && kubectl apply -k deploy/kubernetes/keda
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - billing.yaml
