# The volume for bellhop, with its scratch files; the store's volume; the pipelines; and the socket for the service.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ledger
spec:
  template:
    spec:
      initContainers:
        - name: bellhop
          env:
            - name: TMPDIR
              value: /var/lib/bellhop
          volumeMounts:
            - name: bellhop-state
              mountPath: /var/lib/bellhop
            - name: bellhop-store
              mountPath: /var/lib/bellhop/claims
            - name: bellhop-shared
              mountPath: /etc/bellhop/shared
              readOnly: true
      containers:
        - name: ledger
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
