# Writes an invoice for each validated scan. Its program is in billing/.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
spec:
  selector:
    matchLabels:
      app: billing
  template:
    metadata:
      labels:
        app: billing
        bellhop: inject
      annotations:
        bellhop/config: billing
        bellhop/shared: pipelines
        bellhop/store: claims
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: worker
          image: billing:1
          command: [python3, invoice.py]
          env:
            - { name: AMQP_URL, value: "amqp://127.0.0.1:5673" }
          resources:
            requests: { cpu: 50m, memory: 64Mi }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
