{{- define "robustmq.name" -}}
{{- if contains "robustmq" .Release.Name }}{{ .Release.Name | trunc 40 | trimSuffix "-" }}{{ else }}{{ printf "%s-robustmq" (.Release.Name | trunc 31 | trimSuffix "-") }}{{ end }}
{{- end }}

{{- define "robustmq.identity" -}}
app.kubernetes.io/name: robustmq
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "robustmq.labels" -}}
{{ merge (include "robustmq.identity" . | fromYaml) (.Values.commonLabels | default dict) | toYaml }}
{{- end }}

{{/* The labels and annotations of an object. Takes the context, and optionally the object's own annotations. */}}
{{- define "robustmq.metadata" -}}
labels: {{- include "robustmq.labels" (first .) | nindent 2 }}
{{- with merge dict (first (rest .) | default dict) ((first .).Values.commonAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{/* The same for a pod. Takes the context, and the chart's labels and annotations, which no value overrides. */}}
{{- define "robustmq.podMetadata" -}}
{{- $values := (first .).Values -}}
labels: {{- merge (index . 1) ($values.podLabels | default dict) ($values.commonLabels | default dict) | toYaml | nindent 2 }}
{{- with merge (index . 2) ($values.podAnnotations | default dict) }}
annotations: {{- toYaml . | nindent 2 }}
{{- end }}
{{- end }}

{{- define "robustmq.serviceAccount" -}}
{{- with .Values.serviceAccount }}{{ .name | default (ternary (include "robustmq.name" $) "" (default false .create)) }}{{ end }}
{{- end }}

{{/* Excludes backup pods, which must not receive clients or count towards the disruption budget. */}}
{{- define "robustmq.selector" -}}
{{ include "robustmq.identity" . }}
app.kubernetes.io/component: server
{{- with .role }}
robustmq/role: {{ . }}
{{- end }}
{{- end }}

{{/*
The StatefulSets as a JSON array, with the metadata nodes first and the brokers last. Each element can serve as a
template context: it has `name`, `role` (empty for all roles), `isJoining`, `isStateless` (a Deployment),
`installed` (the pods of the release, or 0), `pods` (after this upgrade), `podsValue` (the value that sets them),
`isGiven` (whether it is set) and the role's own `Values`.
With `join`, `nodeIds` only counts the pods, or for a Deployment its one file of settings.
Values such as `split` and `zones` may be missing, because `helm upgrade --reuse-values` ignores the defaults of a newer chart.
*/}}
{{- define "robustmq.sets" -}}
{{- $name := include "robustmq.name" . }}
{{- $split := .Values.split | default dict }}
{{- $isJoining := dig "enabled" false (.Values.join | default dict) }}
{{- $files := lookup "v1" "ConfigMap" .Release.Namespace $name | dig "data" dict }}
{{- $sets := list }}
{{- range $role := ternary (list "meta" "journal" "broker") (list "") (default false $split.enabled) }}
{{- $values := mergeOverwrite (dict "zones" dict) (toJson $.Values | fromJson) (deepCopy (get $split $role | default dict)) }}
{{- $isStateless := and $isJoining (eq $role "broker") }}
{{- $setName := printf "%s-%s" $name $role | trimSuffix "-" }}
{{- $workload := lookup "apps/v1" "StatefulSet" $.Release.Namespace $setName }}
{{- if and $isStateless (not $workload) }}{{ $workload = lookup "apps/v1" "Deployment" $.Release.Namespace $setName }}{{ end }}
{{- $installed := dig "spec" "replicas" 0 $workload | int }}
{{- /* A pod with a volume is a member for as long as it has settings, even if `kubectl scale` has stopped it. */}}
{{- if not $isStateless }}
{{- range $pod := until (len $files) }}
{{- if hasKey $files (printf "%s-%d.toml" $setName $pod) }}{{ $installed = max $installed (add1 $pod) | int }}{{ end }}
{{- end }}
{{- end }}
{{- $isVoters := has $role (list "" "meta") }}
{{- $key := ternary "replicas" "nodeIds" $isJoining }}
{{- $given := get (ternary (ternary $.Values.join $.Values $isJoining) (get $split $role | default dict) $isVoters) $key }}
{{- $podsValue := ternary (ternary "join.replicas" "nodeIds" $isJoining) (printf "split.%s.%s" $role $key) $isVoters }}
{{- $pods := 0 }}
{{- if $isJoining }}
{{- $pods = $given | default $installed | default (ternary 2 3 $isStateless) | int }}
{{- $_ := set $values "nodeIds" (until (ternary 1 $pods $isStateless)) }}
{{- else }}
{{- $ids := get (dict "journal" (list 101 102 103) "broker" (list 201 202 203)) $role | default (list 1 2 3) }}
{{- $_ := set $values "nodeIds" ($given | default $ids) }}
{{- $pods = len $values.nodeIds }}
{{- end }}
{{- $set := dict "name" $setName "role" $role "isJoining" $isJoining "isStateless" $isStateless "Values" $values }}
{{- $_ := merge $set (dict "installed" $installed "pods" $pods "podsValue" $podsValue "isGiven" (not (empty $given))) }}
{{- $sets = append $sets (merge $set (dict "Release" $.Release "Chart" (dict "AppVersion" $.Chart.AppVersion))) }}
{{- end }}
{{- toJson $sets }}
{{- end }}

{{/*
The `replicas` of an autoscaled Deployment, or nothing. Removing the field resets it to 1, so an upgrade must not remove it,
and must not add it either, because a rollback would remove it. With server-side apply, it can go once Helm no longer owns it.
A Deployment without the annotation was not autoscaled, and has the field.
*/}}
{{- define "robustmq.keptReplicas" -}}
{{- with lookup "apps/v1" "Deployment" .Release.Namespace .name }}
{{- $isKept := eq (dig "metadata" "annotations" "robustmq/replicas" "set" .) "set" }}
{{- range .metadata.managedFields }}
{{- if and (eq .manager "helm") (eq .operation "Apply") }}{{ $isKept = hasKey (dig "fieldsV1" "f:spec" dict .) "f:replicas" }}{{ end }}
{{- end }}
{{- if $isKept }}{{ int $.installed }}{{ end }}
{{- else }}
{{- with .installed }}{{ int . }}{{ end }}
{{- end }}
{{- end }}

{{/* The fields that server and backup pods share. The security contexts repeat their defaults for `--reuse-values`. */}}
{{- define "robustmq.pod" -}}
automountServiceAccountToken: {{ dig "automount" false (.Values.serviceAccount | default dict) }}
{{- with include "robustmq.serviceAccount" . }}
serviceAccountName: {{ quote . }}
{{- end }}
enableServiceLinks: false # their variables would start with ROBUSTMQ_, like settings
{{- $security := dict "runAsNonRoot" true "runAsUser" 1000 "runAsGroup" 1000 "fsGroup" 1000 "fsGroupChangePolicy" "OnRootMismatch" "seccompProfile" (dict "type" "RuntimeDefault") }}
securityContext: {{ .Values.podSecurityContext | default $security | toJson }}
imagePullSecrets: {{ toJson .Values.imagePullSecrets }}
nodeSelector: {{ toJson .Values.nodeSelector }}
tolerations: {{ toJson .Values.tolerations }}
{{- end }}

{{- define "robustmq.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- $security := dict "allowPrivilegeEscalation" false "readOnlyRootFilesystem" true "capabilities" (dict "drop" (list "ALL")) }}
securityContext: {{ .Values.securityContext | default $security | toJson }}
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
