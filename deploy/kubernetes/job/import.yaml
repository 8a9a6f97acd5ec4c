# Publishes 100 scans, and is done.
apiVersion: batch/v1
kind: Job
metadata:
  name: import
spec:
  backoffLimit: 3
  template:
    spec:
      restartPolicy: Never
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        seccompProfile:
          type: RuntimeDefault
      containers:
        - name: import
          image: orders:1
          command: [node, publisher.js]
          env:
            - { name: AMQP_SOCKET, value: /run/bellhop/bellhop.sock }
            - name: COUNT
              value: "100"
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
