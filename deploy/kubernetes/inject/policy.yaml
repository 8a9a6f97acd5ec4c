# The sidecar is that of ../component/sidecar.yaml, which gives the reasons for its settings.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: bellhop
spec:
  matchConstraints:
    objectSelector:
      matchLabels: { bellhop: inject }
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE] }
  matchConditions:
    - name: has-no-sidecar
      expression: (object.spec.?initContainers.orValue([]) + object.spec.containers).all(c, c.name != "bellhop")
  failurePolicy: Fail
  reinvocationPolicy: Never
  variables:
    - name: image # set yours here
      expression: '"bellhop:0.6.0"'
    # An empty annotation, as charts write for a value that is not set, counts as none.
    - name: config
      expression: object.metadata.?annotations[?"bellhop/config"].orValue("")
    - name: shared
      expression: object.metadata.?annotations[?"bellhop/shared"].orValue("")
    - name: secret
      expression: object.metadata.?annotations[?"bellhop/secret"].orValue("")
    - name: store
      expression: object.metadata.?annotations[?"bellhop/store"].orValue("")
  # JSON patches only: on 1.34 an apply configuration refuses a pod that lists an environment variable twice.
  mutations:
    # The socket, for all of the pod's own containers.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          (object.spec.containers.transformList(i, c, {"path": dyn("/spec/containers/" + string(i)), "is": dyn(c)}) +
           object.spec.?initContainers.orValue([]).transformList(i, c,
             {"path": dyn("/spec/initContainers/" + string(i)), "is": dyn(c)}))
          .filter(c, !c.is.?volumeMounts.orValue([]).exists(m, m.name == "bellhop-run"))
          .map(c, has(c.is.volumeMounts)
            ? JSONPatch{op: "add", path: c.path + "/volumeMounts/-",
                        value: {"name": "bellhop-run", "mountPath": "/run/bellhop"}}
            : JSONPatch{op: "add", path: c.path + "/volumeMounts",
                        value: [{"name": "bellhop-run", "mountPath": "/run/bellhop"}]})
    # The sidecar. Inside an Object, the API server takes no map that holds a list or another map.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          (has(object.spec.initContainers) ? [] : [JSONPatch{op: "add", path: "/spec/initContainers", value: []}]) +
          [JSONPatch{op: "add", path: "/spec/initContainers/0", value: Object.spec.initContainers{
            name: "bellhop",
            image: variables.image,
            args: ["run", "--config", "/etc/bellhop/bellhop.yaml"],
            restartPolicy: "Always",
            startupProbe: Object.spec.initContainers.startupProbe{
              exec: Object.spec.initContainers.startupProbe.exec{command: ["/usr/bin/bellhop", "health"]},
              periodSeconds: 1, timeoutSeconds: 2, failureThreshold: 60
            },
            ports: [Object.spec.initContainers.ports{name: "bellhop-admin", containerPort: 9419}],
            env: [Object.spec.initContainers.env{name: "TMPDIR", value: "/tmp"}],
            resources: Object.spec.initContainers.resources{
              requests: {"cpu": "50m", "memory": "64Mi"}, limits: {"memory": "512Mi"}
            },
            securityContext: Object.spec.initContainers.securityContext{
              runAsNonRoot: true, runAsUser: 10001, runAsGroup: 10001,
              allowPrivilegeEscalation: false, readOnlyRootFilesystem: true,
              capabilities: Object.spec.initContainers.securityContext.capabilities{drop: ["ALL"]},
              seccompProfile: {"type": "RuntimeDefault"}
            },
            volumeMounts: []
          }}] +
          [
            Object.spec.initContainers.volumeMounts{name: "bellhop-run", mountPath: "/run/bellhop"},
            Object.spec.initContainers.volumeMounts{name: "bellhop-scratch", mountPath: "/tmp"},
            Object.spec.initContainers.volumeMounts{name: "bellhop-config", mountPath: "/etc/bellhop", readOnly: true},
            Object.spec.initContainers.volumeMounts{
              name: "bellhop-secrets", mountPath: "/run/secrets/bellhop", readOnly: true},
            ?optional.ofNonZeroValue(variables.shared).optMap(given, Object.spec.initContainers.volumeMounts{
              name: "bellhop-shared", mountPath: "/etc/bellhop/shared", readOnly: true}),
            ?optional.ofNonZeroValue(variables.store).optMap(given, Object.spec.initContainers.volumeMounts{
              name: "bellhop-store", mountPath: "/var/lib/bellhop/claims"})
          ].map(mount, JSONPatch{op: "add", path: "/spec/initContainers/0/volumeMounts/-", value: mount})
    # Its volumes. One that the pod has under the same name stays as it is.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          (has(object.spec.volumes) ? [] : [JSONPatch{op: "add", path: "/spec/volumes", value: []}]) +
          [
            {"name": dyn("bellhop-run"), "emptyDir": dyn({"sizeLimit": "1Mi"})},
            {"name": dyn("bellhop-scratch"), "emptyDir": dyn({"sizeLimit": "29Gi"})},
            {"name": dyn("bellhop-config"),
             "configMap": dyn({"name": variables.config == "" ? "bellhop" : variables.config})},
            {"name": dyn("bellhop-secrets"), "secret": dyn({
              "secretName": dyn(variables.secret == "" ? "bellhop" : variables.secret),
              "optional": dyn(variables.secret == ""),
              "defaultMode": dyn(288)  // 0440
            })},
            {"name": dyn("bellhop-shared"), "configMap": dyn({"name": variables.shared})},
            {"name": dyn("bellhop-store"), "persistentVolumeClaim": dyn({"claimName": variables.store})}
          ]
          .filter(volume, object.spec.initContainers[0].volumeMounts.exists(mount, mount.name == volume.name) &&
                          !object.spec.?volumes.orValue([]).exists(own, own.name == volume.name))
          .map(volume, JSONPatch{op: "add", path: "/spec/volumes/-", value: volume})
    # Any fsGroup will do: the socket inherits it from its folder, and every container is a member.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          has(object.spec.securityContext.fsGroup) ? [] : [
            JSONPatch{op: "add", path: "/spec/securityContext/fsGroup", value: 10001},
            JSONPatch{op: "add", path: "/spec/securityContext/fsGroupChangePolicy",
                      value: object.spec.securityContext.?fsGroupChangePolicy.orValue("OnRootMismatch")}
          ]
    # After the service's own time: limits.drain_timeout (20 s), and 5 s to spare.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          [JSONPatch{op: "add", path: "/spec/terminationGracePeriodSeconds",
                     value: object.spec.terminationGracePeriodSeconds + 25}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: bellhop
spec:
  policyName: bellhop
