{{- /*
The ConfigMap with the configuration. Include it once in your chart, as a document of its own.
*/}}
{{- define "bellhop.configMap" }}
  {{- if include "bellhop.isEnabled" . }}
    {{- $labels := dict "app.kubernetes.io/name" "bellhop" "app.kubernetes.io/instance" .Release.Name "app.kubernetes.io/managed-by" .Release.Service }}
    {{- $metadata := dict "name" (include "bellhop.name" .) "namespace" .Release.Namespace "labels" $labels }}
    {{- $data := dict "bellhop.yaml" (include "bellhop.config" .) }}
    {{- dict "apiVersion" "v1" "kind" "ConfigMap" "metadata" $metadata "data" $data | toYaml }}
  {{- end }}
{{- end }}

{{- /*
Renders nothing if bellhop.enabled is false. A missing key or a null counts as true.
*/}}
{{- define "bellhop.isEnabled" }}
  {{- if ne (toString (.Values.bellhop).enabled) "false" }}true{{ end }}
{{- end }}

{{- /*
The name of the ConfigMap, and of the default Secret. The subcharts of an umbrella chart share one release, so their
own names are added.
*/}}
{{- define "bellhop.name" }}
  {{- .Release.Name }}{{ if not .Chart.IsRoot }}-{{ .Chart.Name | lower | replace "_" "-" }}{{ end }}-bellhop
{{- end }}

{{- define "bellhop.config" }}
  {{- if not .Subcharts.bellhop }}
    {{- fail (printf "the chart %s must list bellhop under `dependencies` in its Chart.yaml, without an alias" .Chart.Name) }}
  {{- end }}
  {{- $text := required "bellhop.config is empty. Set it to the text of your bellhop.yaml, or use --set-file bellhop.config=bellhop.yaml." .Values.bellhop.config }}
  {{- if .Values.bellhop.templated }}{{ tpl $text . }}{{ else }}{{ $text }}{{ end }}
{{- end }}

{{- /*
Takes (list ROOT SECTION KEY), and renders that key of the configuration, or nothing. It is bellhop's job to find the
errors in that text.
*/}}
{{- define "bellhop.setting" }}
  {{- $section := get (include "bellhop.config" (first .) | fromYaml) (index . 1) }}
  {{- if kindIs "map" $section }}{{ get $section (last .) }}{{ end }}
{{- end }}

{{- /*
limits.drain_timeout in seconds, rounded up. If the key is missing or comes from a variable, this is bellhop's default.
*/}}
{{- define "bellhop.drainSeconds" }}
  {{- $secondsOf := dict "ms" 0.001 "s" 1 "m" 60 "min" 60 "h" 3600 }}
  {{- $part := `[0-9]+(\.[0-9]+)?(ms|min|s|m|h)` }}
  {{- $text := include "bellhop.setting" (list . "limits" "drain_timeout") | lower | nospace }}
  {{- if regexMatch (printf "^(%s)+$" $part) $text }}
    {{- $seconds := 0 }}
    {{- range regexFindAll $part $text -1 }}
      {{- $seconds = addf $seconds (mulf (regexFind `[0-9.]+` .) (get $secondsOf (regexFind `[a-z]+` .))) }}
    {{- end }}
    {{- ceil $seconds | int }}
  {{- else }}
    {{- 20 }}
  {{- end }}
{{- end }}
