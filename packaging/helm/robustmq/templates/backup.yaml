{{- $name := include "robustmq.name" . }}
{{- $backup := .Values.backup }}
{{- if $backup.enabled }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ $name }}-backup
  labels: {{- include "robustmq.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      template:
        metadata:
          labels:
            {{- include "robustmq.labels" . | nindent 12 }}
            app.kubernetes.io/component: backup
        spec:
          {{- include "robustmq.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: backup
              {{- include "robustmq.container" . | nindent 14 }}
              args:
                - backup
                - create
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
  labels: {{- include "robustmq.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
spec:
  accessModes: [ReadWriteOnce]
  {{- with $backup.volume.className }}
  storageClassName: {{ quote . }}
  {{- end }}
  resources:
    requests: { storage: {{ quote $backup.volume.size }} }
{{- end }}
{{- end }}
