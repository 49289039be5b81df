{{- $name := include "robustmq.name" . }}
{{- $sets := include "robustmq.sets" . | fromJsonArray }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-nodes # gives each pod a stable host name
  {{- include "robustmq.metadata" (list .) | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true # pods must find each other before they are ready
  selector: {{- include "robustmq.selector" . | nindent 4 }}
  ports:
    - { name: grpc, port: 1228 }
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}
  {{- include "robustmq.metadata" (list . .Values.service.annotations) | nindent 2 }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "robustmq.selector" (last $sets) | nindent 4 }}
  ports:
    {{- range $listener, $port := .Values.service.ports }}
    - { name: {{ $listener }}, port: {{ int $port }}, targetPort: {{ $listener }}, protocol: {{ include "robustmq.protocol" $listener }} }
    {{- end }}
{{- range $sets }}
{{- if or .isStateless (gt (len .Values.nodeIds) 1) }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .name }}
  {{- include "robustmq.metadata" (list .) | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "robustmq.selector" . | nindent 6 }}
{{- end }}
{{- end }}
{{- if .Values.podMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  {{- mergeOverwrite (include "robustmq.metadata" (list .) | fromYaml) (dict "labels" (.Values.podMonitorLabels | default dict)) | toYaml | nindent 2 }}
spec:
  selector:
    matchLabels: {{- include "robustmq.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      relabelings:
        - { targetLabel: job, replacement: robustmq } # the alerts and the dashboard select this job
{{- end }}
