apiVersion: keda.sh/v1alpha1
kind: ScaledJob
metadata:
  name: billing
spec:
  maxReplicaCount: 10
  triggers:
    - type: rabbitmq # one Job for every 20 scans that wait
      metadata: { queueName: fulfilment.invoice, mode: QueueLength, value: "20" }
      authenticationRef: { name: rabbitmq }
  jobTargetRef:
    template:
      metadata:
        labels:
          bellhop: inject
        annotations:
          bellhop/config: billing
          bellhop/shared: pipelines
          bellhop/store: claims
      spec:
        restartPolicy: Never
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
              - { name: IDLE_SECONDS, value: "10" }
            resources:
              requests: { cpu: 50m, memory: 64Mi }
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities:
                drop: [ALL]
---
apiVersion: keda.sh/v1alpha1
kind: TriggerAuthentication
metadata:
  name: rabbitmq
spec:
  secretTargetRef:
    - { parameter: host, name: keda-rabbitmq, key: url }
---
apiVersion: v1
kind: Secret
metadata:
  name: keda-rabbitmq
stringData:
  # KEDA asks the broker itself, from its own namespace. Replace `default` with the example's.
  url: amqp://orders:change-me@rabbitmq.default.svc:5672/
