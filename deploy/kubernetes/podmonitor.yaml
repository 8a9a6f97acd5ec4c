# Lets the Prometheus operator scrape every pod that has bellhop. It needs `admin.tcp: "0.0.0.0:9419"` in bellhop's
# configuration: that address answers GET, and shows no payload, no header and no credentials. Who in the cluster may reach
# it is for a NetworkPolicy to say.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: bellhop
spec:
  selector:
    matchExpressions:
      - { key: bellhop, operator: In, values: [inject, sidecar] }
  podMetricsEndpoints:
    - port: bellhop-admin
      path: /metrics
      interval: 30s
