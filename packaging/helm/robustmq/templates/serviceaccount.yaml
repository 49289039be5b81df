{{- if dig "create" false (.Values.serviceAccount | default dict) }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ include "robustmq.serviceAccount" . | quote }}
  {{- include "robustmq.metadata" (list . .Values.serviceAccount.annotations) | nindent 2 }}
{{- end }}
