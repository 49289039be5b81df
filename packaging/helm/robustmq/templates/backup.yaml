{{- $name := include "robustmq.name" . }}
{{- $backup := .Values.backup }}
{{- if $backup.enabled }}
{{- $labels := set (include "robustmq.identity" . | fromYaml) "app.kubernetes.io/component" "backup" }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  {{- include "robustmq.metadata" (list .) | nindent 2 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          {{- include "robustmq.podMetadata" (list . $labels dict) | nindent 10 }}
        spec:
          {{- include "robustmq.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "robustmq.container" . | nindent 14 }}
              args:
                - backups
                - add
                - --config=/etc/robustmq/{{ (last (include "robustmq.sets" . | fromJsonArray)).name }}-0.toml # for meta.peers; any node's file will do
                - {{ printf "--to=%s" ($backup.s3 | default "/backup/robustmq") | quote }}
                - --keep={{ int $backup.keep }}
              env:
                {{- include "robustmq.env" . | nindent 16 }}
                {{- range $backup.env }}
                - {{ toJson . }}
                {{- end }}
              resources: {{ toJson $backup.resources }}
              volumeMounts:
                {{- include "robustmq.volumeMounts" . | nindent 16 }}
                {{- if not $backup.s3 }}
                - { name: backup, mountPath: /backup }
                {{- end }}
          volumes:
            {{- include "robustmq.volumes" . | nindent 12 }}
            {{- if not $backup.s3 }}
            - name: backup
              persistentVolumeClaim: { claimName: {{ $backup.volume.existingClaim | default (printf "%s-backup" $name) }} }
            {{- end }}
{{- if not (or $backup.s3 $backup.volume.existingClaim) }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: {{ $name }}-backup
  {{- include "robustmq.metadata" (list . (dict "helm.sh/resource-policy" "keep")) | nindent 2 }}
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.volume.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: { storage: {{ quote $backup.volume.size }} }
{{- $claim := lookup "v1" "PersistentVolumeClaim" .Release.Namespace (printf "%s-backup" $name) }}
{{- if ne (dig "status" "phase" "" $claim) "Bound" }}
{{- $pod := include "robustmq.bindingPod" (list . $labels) }}
---
# With WaitForFirstConsumer, the claim would be pending until the first backup, and `helm --wait` would time out.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-bind-{{ sha256sum $pod | trunc 8 }} # the pod of a Job cannot be changed
  {{- include "robustmq.metadata" (list .) | nindent 2 }}
spec:
  template: {{- $pod | nindent 4 }}
{{- end }}
{{- end }}
{{- end }}

{{- define "robustmq.bindingPod" -}}
metadata: {{- include "robustmq.podMetadata" (append . dict) | nindent 2 }}
{{- with first . }}
spec:
  {{- include "robustmq.pod" . | nindent 2 }}
  restartPolicy: Never
  containers:
    - name: bind
      {{- include "robustmq.container" . | nindent 6 }}
      args: [version]
      resources: {{ toJson .Values.backup.resources }}
      volumeMounts: [{ name: backup, mountPath: /backup }]
  volumes:
    - { name: backup, persistentVolumeClaim: { claimName: {{ include "robustmq.name" . }}-backup } }
{{- end }}
{{- end }}
