{{- define "robustmq.name" -}}
{{- if contains "robustmq" .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}{{ else }}{{ printf "%s-robustmq" (.Release.Name | trunc 31 | trimSuffix "-") }}{{ end }}
{{- end }}

{{- define "robustmq.labels" -}}
app.kubernetes.io/name: robustmq
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* Excludes backup pods, which must not receive clients or count towards the disruption budget. */}}
{{- define "robustmq.selector" -}}
{{ include "robustmq.labels" . }}
app.kubernetes.io/component: server
{{- with .role }}
robustmq/role: {{ . }}
{{- end }}
{{- end }}

{{/*
The StatefulSets as a JSON array, with the metadata nodes first and the brokers last. Each element can serve as a
template context: it has `name`, `role` (empty for all roles), and the role's own `Values`.
`split` and `zones` may be missing, because `helm upgrade --reuse-values` ignores the defaults of a newer chart.
*/}}
{{- define "robustmq.sets" -}}
{{- $name := include "robustmq.name" . }}
{{- $split := .Values.split | default dict }}
{{- $sets := list }}
{{- range $role := ternary (list "meta" "journal" "broker") (list "") (default false $split.enabled) }}
{{- $values := mergeOverwrite (dict "zones" dict) (toJson $.Values | fromJson) (deepCopy (get $split $role | default dict)) }}
{{- $set := dict "name" (printf "%s-%s" $name $role | trimSuffix "-") "role" $role "Values" $values }}
{{- $sets = append $sets (merge $set (dict "Release" $.Release "Chart" (dict "AppVersion" $.Chart.AppVersion))) }}
{{- end }}
{{- toJson $sets }}
{{- end }}

{{/* The fields that server and backup pods share. */}}
{{- define "robustmq.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false # their variables would start with ROBUSTMQ_, like settings
securityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch # avoids scanning a large volume at each start
  seccompProfile: { type: RuntimeDefault }
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "robustmq.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{- define "robustmq.env" -}}
- name: ROBUSTMQ_GRPC__SECRET
  valueFrom: { secretKeyRef: { name: {{ .Values.existingSecret | default (include "robustmq.name" .) }}, key: secret } }
{{- range .Values.env }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "robustmq.volumeMounts" -}}
- { name: settings, mountPath: /etc/robustmq }
- { name: tmp, mountPath: /tmp }
{{- range .Values.volumeMounts }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{- define "robustmq.volumes" -}}
- { name: settings, configMap: { name: {{ include "robustmq.name" . }} } }
- { name: tmp, emptyDir: {} }
{{- range .Values.volumes }}
- {{ toJson . }}
{{- end }}
{{- end }}

{{/* The protocol of an entry of service.ports, by its name. */}}
{{- define "robustmq.protocol" -}}
{{ ternary "UDP" "TCP" (hasPrefix "quic" .) }}
{{- end }}
