# What bellhop needs in a pod. Kubernetes 1.29 or later: an init container with `restartPolicy: Always` is a sidecar. It starts
# before the service and ends after it.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: any # the component's target says which
spec:
  template:
    metadata:
      labels:
        bellhop: sidecar # the PodMonitor finds the pods by it
    spec:
      # For all containers together: the service's own time (Kubernetes' default is 30 s), then bellhop's limits.drain_timeout
      # (20 s), and 5 s to spare. A service that needs more sets more in a patch of its own.
      terminationGracePeriodSeconds: 55
      securityContext:
        # The group of the socket, of the secrets and of the volumes, and a group of every container: so the service may
        # have any user id.
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
      initContainers:
        - name: bellhop # first in the list: later init containers can publish too
          image: bellhop:0.15.0
          args: [run, --config, /etc/bellhop/bellhop.yaml]
          restartPolicy: Always
          # The service starts when bellhop accepts connections, whether a broker is there or not: so a broker's outage blocks
          # no rollout. That is also why there is no readiness probe, and no liveness probe: neither taking the pod out of
          # service nor a restart mends a broker. And no preStop hook: the kubelet would run it at once, while the service
          # still works.
          startupProbe:
            exec:
              command: [/usr/bin/bellhop, health]
            periodSeconds: 1
            timeoutSeconds: 2
            failureThreshold: 60
          ports:
            - name: bellhop-admin # admin.tcp: /metrics, and nothing that changes anything
              containerPort: 9419
          env:
            - name: TMPDIR
              value: /tmp
          resources:
            requests:
              cpu: 50m
              memory: 64Mi
            limits:
              memory: 512Mi # every connection busy with large bodies; there is none for the CPU, throttling would slow the messages
          securityContext: # as the Pod Security Standard "restricted" asks
            runAsNonRoot: true
            runAsUser: 10001
            runAsGroup: 10001
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
            seccompProfile:
              type: RuntimeDefault
          volumeMounts:
            - name: bellhop-run
              mountPath: /run/bellhop
            - name: bellhop-scratch
              mountPath: /tmp
            - name: bellhop-config # the whole folder: a file by subPath would never change
              mountPath: /etc/bellhop
              readOnly: true
            - name: bellhop-secrets
              mountPath: /run/secrets/bellhop
              readOnly: true
      volumes:
        - name: bellhop-run # two sockets; the service mounts it too
          emptyDir:
            sizeLimit: 1Mi
        - name: bellhop-scratch
          emptyDir:
            # Above all that bellhop can use: 4 GiB for held deliveries and copies, and 8 GiB each for HTTP, AMQP 1.0,
            # inline_fallback and one bucket. Add 8Gi for each further bucket. The kubelet evicts a pod above its limit.
            # Scratch files have no directory entries, so it counts them only if it measures disk use with project quotas.
            sizeLimit: 37Gi
        - name: bellhop-config
          configMap:
            name: bellhop
        - name: bellhop-secrets
          secret:
            secretName: bellhop
            defaultMode: 0440
