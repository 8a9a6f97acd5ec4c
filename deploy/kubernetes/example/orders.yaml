# Publishes scans, and validates them. Its programs are in orders/.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
  labels:
    app: orders
spec:
  selector:
    matchLabels:
      app: orders
  template:
    metadata:
      labels:
        app: orders
        bellhop: inject
      annotations: # its ConfigMap and its Secret have the default name, bellhop
        bellhop/shared: pipelines
        bellhop/store: claims
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: publisher
          image: orders:1
          command: [node, publisher.js]
          env:
            - { name: AMQP_SOCKET, value: /run/bellhop/bellhop.sock }
          resources: &small
            requests: { cpu: 50m, memory: 64Mi }
          securityContext: &unprivileged
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
        - name: worker
          image: orders:1
          command: [node, worker.js]
          env:
            - { name: AMQP_SOCKET, value: /run/bellhop/bellhop.sock }
          resources: *small
          securityContext: *unprivileged
