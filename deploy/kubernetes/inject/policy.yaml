# The sidecar is that of ../component/sidecar.yaml, which gives the reasons for its settings.
# annotations.yaml refuses the bad values that this file passes over, and fit.yaml adapts the resources to a namespace.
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
      expression: '"bellhop:0.15.0"'
    # An empty annotation, as charts write for a value that is not set, counts as none.
    - name: config
      expression: object.metadata.?annotations[?"bellhop/config"].orValue("")
    - name: shared
      expression: object.metadata.?annotations[?"bellhop/shared"].orValue("")
    - name: secret
      expression: object.metadata.?annotations[?"bellhop/secret"].orValue("")
    - name: store
      expression: object.metadata.?annotations[?"bellhop/store"].orValue("")
    - name: ownUser
      expression: object.metadata.?annotations[?"bellhop/user"].orValue("") != "cluster"
    - name: envFrom
      expression: |
        object.metadata.?annotations[?"bellhop/env-from"].orValue("").split(",").map(source, source.trim().split("/"))
        .filter(source, size(source) == 2 && !format.dns1123Subdomain().validate(source[1]).hasValue())
        .map(source, {source[0] == "secret" ? "secretRef" : "configMapRef": {"name": source[1]}})
    # 0 for none. On the host's network a declared port is the node's, and keeps a second such pod off that node.
    - name: port
      expression: |
        [object.metadata.?annotations[?"bellhop/admin-port"].orValue("")].map(text,
          text.matches("^[0-9]{1,5}$") && int(text) < 65536 ? int(text) :
          object.spec.?hostNetwork.orValue(false) ? 0 : 9419)[0]
    # The annotations for resources: {"cpu-limit": "2", ...}.
    - name: given
      expression: |
        object.metadata.?annotations.orValue({}).transformMapEntry(key, text,
          key.matches("^bellhop/(cpu|memory|ephemeral-storage)-(request|limit)$") &&
            (text == "none" ? key.endsWith("limit") : isQuantity(text) && !text.startsWith("-")),
          {key.substring(size("bellhop/")): text})
    # The pod's budget for all of its containers. If it has one, that alone decides its QoS class.
    - name: budget
      expression: |
        {"requests": object.spec.?resources.?requests.orValue({}), "limits": object.spec.?resources.?limits.orValue({})}
    # The class to keep, or "" if any resources will do. For Kubernetes a quantity of 0 counts as none.
    - name: class
      expression: |
        [(object.spec.?initContainers.orValue([]) + object.spec.containers).map(c, ["cpu", "memory"].map(name,
          [c.?resources.?requests[?name], c.?resources.?limits[?name]].map(text, quantity(text.orValue("0")))))]
        .map(pod,
          size(variables.budget.requests) + size(variables.budget.limits) > 0 ? "" :
          pod.all(c, c.all(pair, pair.all(amount, amount == quantity("0")))) &&
            variables.given.all(key, key.startsWith("ephemeral")) ? "BestEffort" :
          pod.all(c, c.all(pair, pair[0] == pair[1] && pair[1] != quantity("0"))) &&
            ["cpu-limit", "memory-limit"].all(key, variables.given[?key].orValue("") != "none") ? "Guaranteed" : "")[0]
    # A budget has no room for further requests. The 0 is written out, or a limit or a LimitRange would supply one.
    - name: defaults
      expression: |
        variables.class == "BestEffort" ? {} :
        variables.class == "Guaranteed" ? {"cpu-limit": "500m", "memory-limit": "512Mi"} :
        {"cpu-request": "50m", "memory-request": "64Mi", "memory-limit": "512Mi"}.transformMap(key, text,
          key.split("-")[0] in variables.budget.requests || !(key.split("-")[0] in variables.budget.limits),
          key.endsWith("request") ? (key.split("-")[0] in variables.budget.requests ? "0" : text) :
          quantity(variables.budget.limits.?memory.orValue(text)).isLessThan(quantity(text))
            ? string(variables.budget.limits.memory) : text)
    # A default gives way to an annotation, so that no request is above its limit.
    - name: limits
      expression: |
        ["cpu", "memory", "ephemeral-storage"].transformMapEntry(i, name, {?name:
          variables.given[?(name + "-limit")].or(variables.defaults[?(name + "-limit")].optMap(limit,
            quantity(variables.given[?(name + "-request")].orValue("0")).isGreaterThan(quantity(limit))
              ? variables.given[name + "-request"] : limit))})
        .transformMap(name, limit, limit != "none", limit)
    # Kubernetes fills a missing request with the limit.
    - name: requests
      expression: |
        ["cpu", "memory", "ephemeral-storage"].transformMapEntry(i, name, {?name:
          variables.given[?(name + "-request")].or(variables.defaults[?(name + "-request")])})
        .transformMap(name, request,
          !quantity(variables.limits[?name].orValue(request)).isLessThan(quantity(request)), request)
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
            ports: variables.port == 0 ? [] :
              [Object.spec.initContainers.ports{name: "bellhop-admin", containerPort: variables.port}],
            env: [Object.spec.initContainers.env{name: "TMPDIR", value: "/tmp"}],
            resources: Object.spec.initContainers.resources{requests: variables.requests, limits: variables.limits},
            securityContext: Object.spec.initContainers.securityContext{
              runAsNonRoot: true, ?runAsUser: variables.ownUser ? optional.of(10001) : optional.none(),
              runAsGroup: 10001,  // with any user: only this group may enter the image's /var/lib/bellhop
              allowPrivilegeEscalation: false, readOnlyRootFilesystem: true,
              capabilities: Object.spec.initContainers.securityContext.capabilities{drop: ["ALL"]},
              seccompProfile: {"type": "RuntimeDefault"}
            },
            volumeMounts: []
          }}] +
          [JSONPatch{op: "add", path: "/spec/initContainers/0/envFrom", value: variables.envFrom}] +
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
            {"name": dyn("bellhop-scratch"), "emptyDir": dyn({"sizeLimit": "37Gi"})},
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
    # Any fsGroup will do: the socket inherits it from its folder, and every container is a member. A cluster that
    # assigns users assigns the group too, perhaps after this policy, and would refuse 10001.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          (has(object.spec.securityContext.fsGroup) || !variables.ownUser ? [] :
            [JSONPatch{op: "add", path: "/spec/securityContext/fsGroup", value: 10001}]) +
          [JSONPatch{op: "add", path: "/spec/securityContext/fsGroupChangePolicy",
                     value: object.spec.securityContext.?fsGroupChangePolicy.orValue("OnRootMismatch")}]
    # After the service's own time: limits.drain_timeout (20 s), and 5 s to spare.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          [JSONPatch{op: "add", path: "/spec/terminationGracePeriodSeconds",
                     value: object.spec.terminationGracePeriodSeconds + 25}]
    # By this the other policies tell the sidecar from one that the pod brought along.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          (has(object.metadata.annotations) ? [] : [JSONPatch{op: "add", path: "/metadata/annotations", value: {}}]) +
          [JSONPatch{op: "add", path: "/metadata/annotations/bellhop~1injected", value: "true"}]
    # The Cluster Autoscaler keeps a node whose pods have local volumes, unless this annotation lists them. The pod's
    # own list stays. A volume of the pod's own that is no emptyDir may hold a spool, so it is not added.
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          [object.metadata.annotations[?"cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes"].orValue("")
           .split(",").filter(name, name != "")]
          .map(own, own + object.spec.volumes.filter(volume, volume.name in ["bellhop-run", "bellhop-scratch"] &&
            has(volume.emptyDir) && !(volume.name in own)).map(volume, string(volume.name)))
          .filter(names, size(names) > 0)
          .map(names, JSONPatch{op: "add", value: names.join(","),
            path: "/metadata/annotations/cluster-autoscaler.kubernetes.io~1safe-to-evict-local-volumes"})
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: bellhop
spec:
  policyName: bellhop
