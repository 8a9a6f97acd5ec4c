# The socket for the Job's container, and the store's volume and the pipelines for bellhop.
apiVersion: batch/v1
kind: Job
metadata:
  name: import
spec:
  template:
    spec:
      initContainers:
        - name: bellhop
          volumeMounts:
            - name: bellhop-store
              mountPath: /var/lib/bellhop/claims
            - name: bellhop-shared
              mountPath: /etc/bellhop/shared
              readOnly: true
      containers:
        - name: import
          volumeMounts:
            - name: bellhop-run
              mountPath: /run/bellhop
      volumes:
        - name: bellhop-store
          persistentVolumeClaim:
            claimName: claims
        - name: bellhop-shared
          configMap:
            name: pipelines
