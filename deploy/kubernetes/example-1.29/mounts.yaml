# What the component cannot know: the containers that get the socket, the store's volume, and further ConfigMaps.
apiVersion: apps/v1
kind: Deployment
metadata:
  name: orders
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
        - name: publisher
          volumeMounts:
            - name: bellhop-run
              mountPath: /run/bellhop
        - name: worker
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
---
apiVersion: apps/v1
kind: Deployment
metadata:
  name: billing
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
        - name: worker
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
        - name: bellhop-config
          configMap:
            name: billing
