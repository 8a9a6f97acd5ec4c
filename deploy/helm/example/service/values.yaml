image: shop:1
command: []

serviceAccount:
  # These bind the account to a cloud identity that may use the bucket. See docs/clouds.md.
  annotations: {}

# The only namespace whose pods may read bellhop's metrics and status page.
monitoringNamespace: monitoring

# The values of the library chart. These are the small size of docs/kubernetes.md, "Three sizes".
bellhop:
  resources:
    requests: { cpu: 100m, memory: 96Mi }
    limits: { memory: 256Mi }
  scratchSize: 512Mi
