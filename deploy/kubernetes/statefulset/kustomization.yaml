# A StatefulSet whose bellhop has a volume of its own at /var/lib/bellhop, one for each pod, which outlives the pod. It
# holds the spool, if you configure one, and takes the scratch files off the node's own disk. ConfigMap and
# Secret are the example's.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - ledger.yaml
components:
  - ../component
patches:
  - path: mounts.yaml
