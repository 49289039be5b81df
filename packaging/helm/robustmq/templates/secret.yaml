{{- if not .Values.existingSecret }}
{{- $name := include "robustmq.name" . }}
{{- $existing := lookup "v1" "Secret" .Release.Namespace $name }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  {{- include "robustmq.metadata" (list . (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
data:
  # An upgrade reuses the secret, because restarted nodes must still authenticate with the others.
  secret: {{ if $existing }}{{ index $existing.data "secret" }}{{ else }}{{ randAlphaNum 48 | b64enc }}{{ end }}
{{- end }}
