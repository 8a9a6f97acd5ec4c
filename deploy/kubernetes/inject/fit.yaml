# Fits the injected sidecar's resources to the namespace. Each policy runs once for every ResourceQuota or LimitRange
# there, and changes no value that an annotation gave.
#
# Policies run in no fixed order, so these run a second time, when the sidecar is there and a webhook may have moved it.
# They have no matchConditions, because a policy that did not match at first gets no second run. If one fails, the
# quota or the LimitRange still judges the pod.

# A quota on limits.cpu takes only pods whose containers all have such a limit, or that have a budget of their own.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: bellhop-quota
spec:
  paramKind: { apiVersion: v1, kind: ResourceQuota }
  matchConstraints:
    objectSelector:
      matchLabels: { bellhop: inject }
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE] }
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  variables:
    - name: needed
      expression: |
        params.?spec.?hard[?"limits.cpu"].hasValue() && object.metadata.?annotations[?"bellhop/injected"].hasValue() &&
        object.metadata.annotations[?"bellhop/cpu-limit"].orValue("") == "" &&
        !object.spec.?resources.?requests.hasValue() && !object.spec.?resources.?limits.hasValue() &&
        (object.spec.?initContainers.orValue([]) + object.spec.containers).all(c,
          (c.name == "bellhop") != c.?resources.?limits.?cpu.hasValue())
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          !variables.needed ? [] : object.spec.initContainers.transformList(i, c, c.name == "bellhop", [
            JSONPatch{op: "add", path: "/spec/initContainers/" + string(i) + "/resources/limits",
                      value: c.?resources.?limits.orValue({})},
            JSONPatch{op: "add", path: "/spec/initContainers/" + string(i) + "/resources/limits/cpu",
                      value: quantity(c.?resources.?requests.?cpu.orValue("0")).isGreaterThan(quantity("500m"))
                        ? c.resources.requests.cpu : "500m"}])[0]
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: bellhop-quota
spec:
  policyName: bellhop-quota
  paramRef: { selector: {}, parameterNotFoundAction: Allow }
---
# A LimitRange's maximum lowers the limit. Its minimum and its ratio raise the request.
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicy
metadata:
  name: bellhop-limit-range
spec:
  paramKind: { apiVersion: v1, kind: LimitRange }
  matchConstraints:
    objectSelector:
      matchLabels: { bellhop: inject }
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE] }
  failurePolicy: Ignore
  reinvocationPolicy: IfNeeded
  variables:
    - name: index # of the sidecar, or -1
      expression: |
        !object.metadata.?annotations[?"bellhop/injected"].hasValue() ? -1 :
        object.spec.?initContainers.orValue([]).map(c, c.name).indexOf("bellhop")
    - name: range
      expression: 'params.spec.?limits.orValue([]).transformMapEntry(i, item, {item.type: item})'
    - name: resources
      expression: object.spec.initContainers[variables.index].?resources.orValue({})
    - name: annotated
      expression: object.metadata.annotations.filter(key, object.metadata.annotations[key] != "")
    # {"cpu": {"request": 50, "min": 100, ...}, "memory": {...}}, in millicores, bytes, and thousandths of a ratio.
    - name: amounts
      expression: |
        {"cpu": 1000.0, "memory": 1.0}.transformMap(name, scale, {
          ?"request": variables.resources.?requests[?name],
          ?"limit": variables.resources.?limits[?name],
          ?"min": variables.range.?Container.?min[?name],
          ?"max": variables.range.?Container.?max[?name],
          ?"default": variables.range.?Container.?default[?name],
          ?"ratio": variables.range.?Container.?maxLimitRequestRatio[?name],
          ?"podMax": variables.range.?Pod.?max[?name]
        }.transformMap(key, text,
          int([quantity(text).asApproximateFloat() * (key == "ratio" ? 1000.0 : scale) + 0.5, 1e15].min())))
    # Whether a request is to stay equal to its limit, as in a Guaranteed pod.
    - name: equal
      expression: variables.amounts.transformMap(name, a, has(a.limit) && a.?request.orValue(0) == a.limit)
    # The millicores that a maximum for the whole pod leaves. Plain init containers run one at a time, before the rest.
    - name: room
      expression: |
        [[[] + object.spec.containers,
          object.spec.initContainers.filter(c, has(c.restartPolicy) && c.name != "bellhop"),
          object.spec.initContainers.filter(c, !has(c.restartPolicy))].map(group, [0] + group.map(c,
            int(quantity(c.?resources.?limits.?cpu.orValue("0")).asApproximateFloat() * 1000.0 + 0.5)))]
        .map(limits, variables.amounts.cpu.?podMax.orValue(1000000000) -
                     limits[1].sum() - [limits[0].sum(), limits[2].max()].max())[0]
    # Without that room the sidecar goes without a CPU limit: to be admitted matters more than the class.
    - name: crowded
      expression: |
        variables.room < 50 && variables.equal.cpu &&
        !variables.annotated.exists(key, key.startsWith("bellhop/cpu-"))
    # The least of these is the limit; a ratio needs one. The range's default for the CPU applies as to any container
    # while the request is small. But a default may be many cores, so where the request follows, it only lowers.
    - name: ceilings
      expression: |
        variables.amounts.transformMap(name, a, [?a.?max] + (
          name == "memory" ? [?a.?limit] + (has(a.ratio) && !has(a.limit) ? [512 * 1024 * 1024] : []) :
          has(a.ratio) ? [?a.?limit, ?a.?default, 500] :
          has(a.default) && a.?request.orValue(0) <= 50 ? [a.default] : [?a.?limit, ?a.?default]))
    - name: limits
      expression: |
        variables.amounts.transformMap(name, a,
          !("bellhop/" + name + "-limit" in variables.annotated) && size(variables.ceilings[name]) > 0,
          [int((variables.ceilings[name] + (name == "cpu" && variables.room >= 50 ? [int(variables.room)] : [])).min()),
           ?a.?min, "bellhop/" + name + "-request" in variables.annotated ? a.?request.orValue(0) : 0].max())
    - name: requests
      expression: |
        variables.amounts.transformMap(name, a,
          !("bellhop/" + name + "-request" in variables.annotated) && has(a.request),
          [variables.limits[?name].or(a.?limit)].map(limit,
            name == "cpu" && variables.crowded ? [int(variables.room), ?a.?min, 0].max() :
            variables.equal[name] ? limit.value() :
            [?limit, [a.request, ?a.?min,
                      ?a.?ratio.optMap(ratio, (limit.orValue(0) * 1000 + ratio - 1) / ratio)].max()].min())[0])
    - name: path
      expression: '"/spec/initContainers/" + string(variables.index) + "/resources/"'
  mutations:
    - patchType: JSONPatch
      jsonPatch:
        expression: |
          variables.index < 0 ? [] :
          [JSONPatch{op: "add", path: variables.path + "limits", value: variables.resources.?limits.orValue({})}] +
          [variables.limits.transformMapEntry(name, amount, {"limits/" + name: amount}),
           variables.requests.transformMapEntry(name, amount, {"requests/" + name: amount})]
          .transformMapEntry(i, amounts, amounts).transformList(key, amount, JSONPatch{
            op: "add", path: variables.path + key,
            value: key.endsWith("cpu") ? string(amount) + "m" :
                   amount % 1024 == 0 ? string(amount / 1024) + "Ki" : string(amount)}) +
          (variables.crowded ? [JSONPatch{op: "remove", path: variables.path + "limits/cpu"}] : [])
---
apiVersion: admissionregistration.k8s.io/v1
kind: MutatingAdmissionPolicyBinding
metadata:
  name: bellhop-limit-range
spec:
  policyName: bellhop-limit-range
  paramRef: { selector: {}, parameterNotFoundAction: Allow }
