# Refuses a pod with a bad annotation, and says what is allowed. A mutating policy cannot word a refusal.
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata:
  name: bellhop
spec:
  matchConstraints:
    objectSelector:
      matchLabels: { bellhop: inject }
    resourceRules:
      - { apiGroups: [""], apiVersions: [v1], resources: [pods], operations: [CREATE] }
  matchConditions:
    - name: was-injected
      expression: object.metadata.?annotations[?"bellhop/injected"].hasValue()
  failurePolicy: Fail
  variables:
    - name: given
      expression: object.metadata.annotations.transformMap(key, text, key.startsWith("bellhop/") && text != "", text)
    # The least memory also catches 512m and 512, which are bytes.
    - name: quantities
      expression: |
        {"bellhop/cpu-request":               {"least": "0",    "example": "100m"},
         "bellhop/cpu-limit":                 {"least": "1m",   "example": "500m"},
         "bellhop/memory-request":            {"least": "0",    "example": "128Mi"},
         "bellhop/memory-limit":              {"least": "32Mi", "example": "1Gi"},
         "bellhop/ephemeral-storage-request": {"least": "0",    "example": "1Gi"},
         "bellhop/ephemeral-storage-limit":   {"least": "1Mi",  "example": "37Gi"}}
    # For each annotation what it must be, or "" if it is good.
    - name: wanted
      expression: |
        variables.given.transformMap(key, text,
          key in variables.quantities ? (
            text == "none" && key.endsWith("limit") ? "" :
            !isQuantity(text) || quantity(text).isLessThan(quantity(variables.quantities[key].least))
              ? (key.endsWith("limit") ? "none or " : "") + "a quantity of at least " +
                variables.quantities[key].least + ", such as " + variables.quantities[key].example :
            [variables.given[?key.replace("request", "limit")].orValue("")].exists(limit,
                isQuantity(limit) && quantity(limit).isLessThan(quantity(text)))
              ? "at most " + key.replace("request", "limit") : "") :
          key == "bellhop/user" && text != "cluster" ? "cluster, or empty for user 10001" :
          key == "bellhop/admin-port" && !(text.matches("^[0-9]{1,5}$") && int(text) > 0 && int(text) < 65536)
            ? "a port from 1 to 65535" :
          key == "bellhop/env-from" && !text.split(",").map(source, source.trim().split("/")).all(source,
              size(source) == 2 && source[0] in ["configmap", "secret"] &&
              !format.dns1123Subdomain().validate(source[1]).hasValue())
            ? "configmap/NAME or secret/NAME, or several with commas between them" : "")
  validations:
    - expression: variables.wanted.all(key, variables.wanted[key] == "")
      messageExpression: |
        variables.wanted.transformList(key, wanted, wanted != "",
          "annotation " + key + " is " + strings.quote(variables.given[key]) + ", but must be " + wanted).join("; ")
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata:
  name: bellhop
spec:
  policyName: bellhop
  validationActions: [Deny]
