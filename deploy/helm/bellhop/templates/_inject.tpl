{{- /*
bellhop.inject renders a named template of yours, and adds bellhop to its pods:

    {{- define "shop.deployment" }}
    ...your Deployment, as it was...
    {{- end }}
    {{- include "bellhop.inject" (list . "shop.deployment") }}
    ---
    {{ include "bellhop.configMap" . }}

The template may have several documents. Those without a pod are copied unchanged, and so are all documents
if bellhop.enabled is false. A dependency's `condition` also removes these templates, so it needs the `if` that
docs/kubernetes.md shows.
*/}}
{{- define "bellhop.inject" }}
  {{- $usage := `call it as: include "bellhop.inject" (list . "NAME-OF-YOUR-TEMPLATE")` }}
  {{- if not (and (kindIs "slice" .) (eq (len .) 2) (kindIs "string" (last .))) }}
    {{- fail (printf "bellhop.inject has the wrong arguments; %s" $usage) }}
  {{- end }}
  {{- $root := first . }}
  {{- $name := last . }}
  {{- $hasDocument := false }}
  {{- $hasPod := false }}
  {{- range $text := regexSplit `(?m)^---(\s|$)` (include $name $root) -1 }}
    {{- $document := fromYaml $text }}
    {{- with get $document "Error" }}
      {{- fail (printf "bellhop.inject: the template %q does not render valid YAML: %s" $name .) }}
    {{- end }}
    {{- if $document }}
      {{- $hasDocument = true }}
      {{- /* The way from a workload, a CronJob or KEDA's ScaledJob to its pod. A Pod is already there. */}}
      {{- $pod := $document }}
      {{- range $key := list "jobTemplate" "jobTargetRef" "template" }}
        {{- $inner := get ($pod.spec | default $pod) $key }}
        {{- if kindIs "map" $inner }}{{ $pod = $inner }}{{ end }}
      {{- end }}
      {{- if ($pod.spec).containers }}
        {{- $hasPod = true }}
        {{- if include "bellhop.isEnabled" $root }}
          {{- include "bellhop.changePod" (list $root $pod) }}
          {{- $text = toYaml $document }}
        {{- end }}
      {{- end }}
      {{- printf "\n---\n%s\n" $text }}
    {{- end }}
  {{- end }}
  {{- if and $hasDocument (not $hasPod) }}
    {{- fail (printf "bellhop.inject: the template %q has no pod. Put a whole Deployment, StatefulSet, DaemonSet, Job, CronJob or Pod into it." $name) }}
  {{- end }}
{{- end }}

{{- /*
Takes (list ROOT POD), changes POD in place as the admission policy would, and renders nothing.
*/}}
{{- define "bellhop.changePod" }}
  {{- $root := first . }}
  {{- $pod := last . }}
  {{- $spec := $pod.spec }}

  {{- /* The PodMonitor selects by the label. The checksum replaces the pods when the configuration changes. */}}
  {{- $labels := ($pod.metadata).labels | default dict }}
  {{- $_ := set $labels "bellhop" ($labels.bellhop | default "sidecar") }}
  {{- $annotations := ($pod.metadata).annotations | default dict }}
  {{- $_ = set $annotations "bellhop/config-checksum" (include "bellhop.config" $root | sha256sum) }}
  {{- $_ = set $pod "metadata" ($pod.metadata | default dict) }}
  {{- $_ = set $pod.metadata "labels" $labels }}
  {{- $_ = set $pod.metadata "annotations" $annotations }}

  {{- range $container := concat ($spec.initContainers | default list) $spec.containers }}
    {{- include "bellhop.addMissing" (list $container "volumeMounts" (list (dict "name" "bellhop-run" "mountPath" "/run/bellhop"))) }}
  {{- end }}
  {{- $_ = set $spec "initContainers" (prepend ($spec.initContainers | default list) (include "bellhop.sidecar" $root | fromYaml)) }}
  {{- include "bellhop.addMissing" (list $spec "volumes" (include "bellhop.volumes" $root | fromYamlArray)) }}
  {{- include "bellhop.allowEviction" (list $root $pod) }}

  {{- /* An fsGroup or a grace period may be 0, which `default` would replace. Only nil has the kind "invalid". */}}
  {{- $context := $spec.securityContext | default dict }}
  {{- if and (kindIs "invalid" $context.fsGroup) (ne ($root.Values.bellhop.user | default "") "cluster") }}
    {{- $_ = set $context "fsGroup" 10001 }}
  {{- end }}
  {{- $_ = set $context "fsGroupChangePolicy" ($context.fsGroupChangePolicy | default "OnRootMismatch") }}
  {{- $_ = set $spec "securityContext" $context }}

  {{- /* bellhop drains after the service has stopped, and gets 5 s to spare. Kubernetes' default is 30 s. */}}
  {{- $ownSeconds := ternary 30 $spec.terminationGracePeriodSeconds (kindIs "invalid" $spec.terminationGracePeriodSeconds) }}
  {{- $_ = set $spec "terminationGracePeriodSeconds" (add $ownSeconds (include "bellhop.drainSeconds" $root) 5) }}
{{- end }}

{{- /*
Takes (list ROOT POD) of a pod that has the sidecar. The Cluster Autoscaler keeps a node whose pods have local volumes,
unless an annotation lists them. This adds bellhop's two emptyDirs to the pod's own list, except one with the spool.
*/}}
{{- define "bellhop.allowEviction" }}
  {{- $pod := last . }}
  {{- $key := "cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes" }}
  {{- $spool := printf "%s/" (include "bellhop.setting" (list (first .) "spool" "path") | clean) }}
  {{- $spoolMount := dict "name" "" "mountPath" "" }}
  {{- range (first $pod.spec.initContainers).volumeMounts }}
    {{- if and (hasPrefix (printf "%s/" (clean .mountPath)) $spool) (gt (len .mountPath) (len $spoolMount.mountPath)) }}
      {{- $spoolMount = . }}
    {{- end }}
  {{- end }}
  {{- $names := get $pod.metadata.annotations $key | default "" | splitList "," | compact }}
  {{- range $pod.spec.volumes }}
    {{- if and (has .name (list "bellhop-run" "bellhop-scratch")) (hasKey . "emptyDir") (ne .name $spoolMount.name) }}
      {{- $names = append $names .name }}
    {{- end }}
  {{- end }}
  {{- with $names }}{{ $_ := set $pod.metadata.annotations $key (uniq . | join ",") }}{{ end }}
{{- end }}

{{- /*
Takes (list OBJECT KEY ITEMS), and appends each item to the object's list, unless that has an item of the same name.
*/}}
{{- define "bellhop.addMissing" }}
  {{- $object := index . 0 }}
  {{- $key := index . 1 }}
  {{- $items := get $object $key | default list }}
  {{- $names := list }}
  {{- range $items }}{{ $names = append $names .name }}{{ end }}
  {{- range index . 2 }}
    {{- if not (has .name $names) }}{{ $items = append $items . }}{{ end }}
  {{- end }}
  {{- $_ := set $object $key $items }}
{{- end }}
