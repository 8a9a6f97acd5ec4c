# Fails if a consumer cannot read a publisher's claims (docs/fleet.md, "Keep watch"). It mounts what that publisher's
# sidecar does, here the example's `orders`. Name your exchanges below, then:
#
#   kubectl create secret generic bellhop-fleet --from-literal=url=https://watcher:PASSWORD@rabbitmq:15671
#   kubectl apply -f deploy/kubernetes/fleet
apiVersion: batch/v1
kind: CronJob
metadata:
  name: bellhop-fleet
  labels:
    bellhop: none # it needs no sidecar
spec:
  schedule: "*/15 * * * *"
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 0
      activeDeadlineSeconds: 300
      template:
        spec:
          restartPolicy: Never
          securityContext:
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            fsGroup: 10001
            fsGroupChangePolicy: OnRootMismatch
            seccompProfile:
              type: RuntimeDefault
          containers:
            - name: fleet
              image: bellhop:0.15.0
              args: [fleet, --config, /etc/bellhop/bellhop.yaml, --exchange, orders]
              env:
                - name: BELLHOP_MANAGEMENT
                  valueFrom:
                    secretKeyRef: { name: bellhop-fleet, key: url }
              resources:
                requests: { cpu: 50m, memory: 64Mi }
                limits: { memory: 512Mi }
              securityContext:
                allowPrivilegeEscalation: false
                readOnlyRootFilesystem: true
                capabilities:
                  drop: [ALL]
              volumeMounts:
                - { name: config, mountPath: /etc/bellhop, readOnly: true }
                - { name: shared, mountPath: /etc/bellhop/shared, readOnly: true }
                - { name: secrets, mountPath: /run/secrets/bellhop, readOnly: true }
                - { name: store, mountPath: /var/lib/bellhop/claims, readOnly: true } # for its id
          volumes:
            - { name: config, configMap: { name: bellhop } }
            - { name: shared, configMap: { name: pipelines } }
            - { name: secrets, secret: { secretName: bellhop, defaultMode: 0440 } }
            - { name: store, persistentVolumeClaim: { claimName: claims } }
