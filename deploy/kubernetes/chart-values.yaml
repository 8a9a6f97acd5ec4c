# Adds bellhop to the pods of a Helm chart, on a cluster without admission policies (Kubernetes 1.29 or later).
# Charts differ in the names of these keys: see `helm show values CHART`. component/sidecar.yaml explains the settings.
#
#   helm upgrade --install RELEASE CHART --values deploy/kubernetes/chart-values.yaml
podLabels: { bellhop: sidecar }
# For the Cluster Autoscaler. This would replace the chart's own value, so add the volumes that the chart lists:
# podAnnotations: { cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes: "bellhop-run,bellhop-scratch" }
podSecurityContext: { fsGroup: 10001, fsGroupChangePolicy: OnRootMismatch } # leave it out if the chart sets an fsGroup
terminationGracePeriodSeconds: 55 # the service's own time, and 25 s
extraInitContainers:
  - name: bellhop
    image: bellhop:0.15.0
    args: [run, --config, /etc/bellhop/bellhop.yaml]
    restartPolicy: Always
    startupProbe:
      exec: { command: [/usr/bin/bellhop, health] }
      periodSeconds: 1
      timeoutSeconds: 2
      failureThreshold: 60
    ports: [{ name: bellhop-admin, containerPort: 9419 }]
    env: [{ name: TMPDIR, value: /tmp }]
    resources: { requests: { cpu: 50m, memory: 64Mi }, limits: { memory: 512Mi } }
    securityContext:
      runAsNonRoot: true
      runAsUser: 10001
      runAsGroup: 10001
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: [ALL] }
      seccompProfile: { type: RuntimeDefault }
    volumeMounts:
      - { name: bellhop-store, mountPath: /var/lib/bellhop/claims }
      - { name: bellhop-run, mountPath: /run/bellhop }
      - { name: bellhop-scratch, mountPath: /tmp }
      - { name: bellhop-config, mountPath: /etc/bellhop, readOnly: true }
      - { name: bellhop-shared, mountPath: /etc/bellhop/shared, readOnly: true }
      - { name: bellhop-secrets, mountPath: /run/secrets/bellhop, readOnly: true }
extraVolumeMounts:
  - { name: bellhop-run, mountPath: /run/bellhop }
extraVolumes:
  - { name: bellhop-run, emptyDir: { sizeLimit: 1Mi } }
  - { name: bellhop-scratch, emptyDir: { sizeLimit: 37Gi } }
  - { name: bellhop-config, configMap: { name: bellhop } }
  - { name: bellhop-secrets, secret: { secretName: bellhop, defaultMode: 0440 } }
  # Remove these, and their mounts, if you have no shared file or no directory store.
  - { name: bellhop-shared, configMap: { name: pipelines } }
  - { name: bellhop-store, persistentVolumeClaim: { claimName: claims } }
