{{- $name := include "robustmq.name" . }}
{{- if gt (len .Values.founders) (len .Values.nodeIds) }}
{{- fail "founders lists more nodes than nodeIds. For a new cluster, set both to the same ids." }}
{{- end }}
{{- $founders := list }}
{{- range .Values.founders }}{{ $founders = append $founders (int .) }}{{ end }}
{{- $peers := dict }}
{{- range $pod, $id := .Values.nodeIds }}
{{- $_ := set $peers (toString (int $id)) (printf "%s-%d.%s-nodes:1228" $name $pod $name) }}
{{- end }}
{{- $defaults := dict "grpc" (dict "bind" "0.0.0.0:1228") "http" (dict "bind" "0.0.0.0:8080") "meta" (dict "peers" $peers) }}
{{- /* A pod waits for its peers without restarting. */}}
{{- $_ := set $defaults "start" (dict "deadline_ms" 3600000) }}
{{- $shared := mergeOverwrite $defaults (deepCopy .Values.settings) }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "robustmq.labels" . | nindent 4 }}
data:
  {{- range $pod, $id := .Values.nodeIds }}
  {{- $own := dict "node_id" (int $id) }}
  {{- if not (has (int $id) $founders) }}{{ $_ := set $own "meta" (dict "join" true) }}{{ end }}
  {{ $name }}-{{ $pod }}.toml: | {{- mergeOverwrite (deepCopy $shared) $own | toToml | trim | nindent 4 }}
  {{- end }}
