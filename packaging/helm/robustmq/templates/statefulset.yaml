{{- $name := include "robustmq.name" . }}
{{- range include "robustmq.sets" . | fromJsonArray }}
{{- $hasClients := has .role (list "" "broker") }}
{{- $zoneSpread := .Values.zones.spread | default (ternary "none" "preferred" (eq .role "")) }}
{{- $autoscaling := .Values.autoscaling | default dict }}
{{- $waitSeconds := ternary 0 .Values.replicationWaitSeconds .isStateless }}
{{- $replicas := int .pods | toString }}
{{- $annotations := dict }}
{{- if and .isStateless $autoscaling.enabled }}
{{- $replicas = include "robustmq.keptReplicas" . }}
{{- $annotations = dict "robustmq/replicas" (ternary "omitted" "set" (empty $replicas)) }}
{{- end }}
---
apiVersion: apps/v1
kind: {{ ternary "Deployment" "StatefulSet" .isStateless }}
metadata:
  name: {{ .name }}
  {{- include "robustmq.metadata" (list . $annotations) | nindent 2 }}
spec:
  {{- if .isStateless }}
  {{- with $replicas }}
  replicas: {{ . }}
  {{- end }}
  strategy: { type: RollingUpdate, rollingUpdate: { maxSurge: 1, maxUnavailable: 0 } }
  {{- else }}
  serviceName: {{ $name }}-nodes
  replicas: {{ len .Values.nodeIds }}
  podManagementPolicy: Parallel # no pod is ready without a quorum
  minReadySeconds: 30 # some controllers ignore this for parallel pods, so the preStop hook also waits
  {{- /* Without a partition, a pod that is deleted during a rollout can return with the old template. OnDelete allows none. */}}
  {{- $strategy := deepCopy (.Values.updateStrategy | default dict) }}
  {{- if ne ($strategy.type | default "RollingUpdate") "OnDelete" }}
  {{- $strategy = merge $strategy (dict "type" "RollingUpdate" "rollingUpdate" (dict "partition" 0)) }}
  {{- end }}
  updateStrategy: {{ toJson $strategy }}
  {{- end }}
  selector:
    matchLabels: {{- include "robustmq.selector" . | nindent 6 }}
  template:
    metadata:
      {{- /* The checksums exclude node ids: replacing a lost node must not restart the two that are left. */}}
      {{- $checksums := dict "checksum/settings" (toJson .Values.settings | sha256sum) }}
      {{- with .Values.zones.byNodeId }}
      {{- $_ := set $checksums "checksum/zones" (values . | sortAlpha | toJson | sha256sum) }}
      {{- end }}
      {{- include "robustmq.podMetadata" (list . (include "robustmq.selector" . | fromYaml) $checksums) | nindent 6 }}
    spec:
      {{- include "robustmq.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add $waitSeconds 30 }}
      {{- if and .Values.spread .isStateless }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: # there may be more brokers than machines
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "robustmq.selector" . | nindent 20 }}
      {{- else if .Values.spread }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{- include "robustmq.selector" . | nindent 18 }}
      {{- end }}
      {{- if ne $zoneSpread "none" }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          whenUnsatisfiable: {{ ternary "DoNotSchedule" "ScheduleAnyway" (eq $zoneSpread "required") }}
          labelSelector:
            matchLabels: {{- include "robustmq.selector" . | nindent 14 }}
      {{- end }}
      containers:
        - name: robustmq
          {{- include "robustmq.container" . | nindent 10 }}
          args: [start, --config, /etc/robustmq/{{ ternary (printf "%s-0" .name) "$(POD_NAME)" .isStateless }}.toml]
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            {{- if and (ne $zoneSpread "none") (not .Values.zones.byNodeId) }}
            - name: ROBUSTMQ_ZONE
              valueFrom: { fieldRef: { fieldPath: "metadata.labels['topology.kubernetes.io/zone']" } }
            {{- end }}
            {{- include "robustmq.env" . | nindent 12 }}
          ports:
            {{- range $listener, $port := .Values.service.ports }}
            {{- if and $hasClients (ne $listener "http") }}
            - { name: {{ $listener }}, containerPort: {{ int $port }}, protocol: {{ include "robustmq.protocol" $listener }} }
            {{- end }}
            {{- end }}
            - { name: http, containerPort: {{ dig "http" "bind" ":8080" .Values.settings | splitList ":" | last | int }} }
          {{- if $waitSeconds }}
          lifecycle:
            preStop: # a ready pod may still be catching up, so wait for full replication before the next one stops
              exec:
                command:
                  - timeout
                  - {{ int .Values.replicationWaitSeconds | quote }}
                  - sh
                  - -c
                  - until robust-server stop --when-safe --config "/etc/robustmq/$POD_NAME.toml"; do sleep 2; done
          {{- end }}
          {{- if .isJoining }}
          startupProbe: # the HTTP port opens once the node has found its cluster
            httpGet: { path: /health/live, port: http }
            periodSeconds: 2
            failureThreshold: 1800
          {{- end }}
          readinessProbe: # whether the pod {{ ternary "accepts clients" "serves its role" $hasClients }}
            httpGet: { path: /health/{{ ternary "ready" "node" $hasClients }}, port: http }
            periodSeconds: 2
            timeoutSeconds: 2
          livenessProbe: # whether a restart would help
            httpGet: { path: /health/live, port: http }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 30
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - { name: data, mountPath: /data }
            {{- include "robustmq.volumeMounts" . | nindent 12 }}
      volumes: {{- include "robustmq.volumes" . | nindent 8 }}
  {{- if .isStateless }}
        - { name: data, emptyDir: {} }
  {{- if $autoscaling.enabled }}
---
apiVersion: autoscaling/v2
kind: HorizontalPodAutoscaler
metadata:
  name: {{ .name }}
  {{- include "robustmq.metadata" (list .) | nindent 2 }}
spec:
  scaleTargetRef: { apiVersion: apps/v1, kind: Deployment, name: {{ .name }} }
  minReplicas: {{ $autoscaling.minReplicas | default 2 | int }}
  maxReplicas: {{ $autoscaling.maxReplicas | default 10 | int }}
  metrics:
    - type: Resource
      resource: { name: cpu, target: { type: Utilization, averageUtilization: {{ $autoscaling.cpuPercent | default 70 | int }} } }
  {{- end }}
  {{- else }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: { storage: {{ quote .Values.storage.size }} }
  {{- end }}
{{- end }}
