# A service, with a volume for its bellhop.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ledger
spec:
  serviceName: ledger
  selector:
    matchLabels:
      app: ledger
  template:
    metadata:
      labels:
        app: ledger
    spec:
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: ledger
          image: orders:1
          command: [node, worker.js]
          env:
            - { name: AMQP_SOCKET, value: /run/bellhop/bellhop.sock }
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
  volumeClaimTemplates:
    - metadata:
        name: bellhop-state
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 40Gi # a spool of 1 GiB, and 36 GiB of scratch files with one bucket; add 8Gi for each further one
---
apiVersion: v1
kind: Service
metadata:
  name: ledger
spec:
  clusterIP: None
  selector:
    app: ledger
  ports:
    - port: 9419
