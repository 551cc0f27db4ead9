{{- $template := include "openclaw-edge.internal.template" . }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "openclaw-edge.internal.name" . }}
  labels: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
  annotations: {{- include "openclaw-edge.internal.checkMajority" (dict "root" . "template" (sha256sum $template)) | nindent 4 }}
spec:
  replicas: {{ toJson .Values.replicas }}
  serviceName: {{ include "openclaw-edge.internal.name" . }}-pods
  podManagementPolicy: Parallel # a first pod that started alone would form a separate cluster
  selector:
    matchLabels: {{- include "openclaw-edge.internal.labels" . | nindent 6 }}
  template: {{- $template | nindent 4 }}
  {{- with .Values.volumeClaim }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec: {{- toYaml . | nindent 8 }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "openclaw-edge.internal.name" . }}
  labels: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow # a pod that fails to start must not block a drain
  selector:
    matchLabels: {{- include "openclaw-edge.internal.labels" . | nindent 6 }}
{{- /* template is the StatefulSet's pod template. Any change to it restarts the pods. */}}
{{- define "openclaw-edge.internal.template" -}}
{{- /* Settings that a node reloads at runtime are left out of the checksum, so changing them restarts no pod. So are the names of the pods. */}}
{{- $lasting := omit (include "openclaw-edge.internal.config" . | fromYaml) "compatibility_level" "version" "limits" "keys" "groups" "plans" "envoy" "networks" }}
{{- with include "openclaw-edge.internal.lists" (dict "names" $lasting.trusted_proxies "lists" (.Values.config.networks | default dict) "files" (.Values.networkFiles | default dict)) }}
{{- $_ := set $lasting "networks" . }}
{{- end }}
{{- $_ := set $lasting.gossip "join" (prepend ((.Values.config.gossip).join | default list) (first $lasting.gossip.join)) }}
{{- $_ := unset $lasting.gossip "voters" -}}
metadata:
  labels: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
  annotations:
    checksum/config: {{ toYaml $lasting | sha256sum }}
{{- $pod := include "openclaw-edge.internal.pod" . | fromYaml }}
{{- range $name, $value := .Values.pod }}
{{- $ours := get $pod $name }}
{{- if has $name (list "containers" "volumes") }}
{{- $value = concat $ours ($value | default list) }}
{{- else if eq $name "securityContext" }}
{{- range $field, $its := $value }}{{ $_ := set $ours $field $its }}{{ end }}
{{- $value = $ours }}
{{- end }}
{{- $_ := set $pod $name $value }}
{{- end }}
spec: {{- toYaml $pod | nindent 2 }}
{{- end }}
{{- /* pod is the pod spec before .Values.pod is applied. */}}
{{- define "openclaw-edge.internal.pod" -}}
topologySpreadConstraints: # losing one machine or zone should not lose the majority
  - maxSkew: 1
    topologyKey: kubernetes.io/hostname
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "openclaw-edge.internal.labels" . | nindent 8 }}
  - maxSkew: 1
    topologyKey: topology.kubernetes.io/zone
    whenUnsatisfiable: ScheduleAnyway
    labelSelector:
      matchLabels: {{- include "openclaw-edge.internal.labels" . | nindent 8 }}
affinity: # the scheduler ignores both constraints on machines that have no zone label
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "openclaw-edge.internal.labels" . | nindent 14 }}
terminationGracePeriodSeconds: 300 # time to save the final snapshot, which usually takes a second
automountServiceAccountToken: false
enableServiceLinks: false # a Service named openclaw-http would set OPENCLAW_HTTP_PORT and the like
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: {type: RuntimeDefault}
containers:
  - name: openclaw-edge
    image: {{ required "image is required: build and push an image, then set this value (see cmd/openclaw-edge/docs/operations/kubernetes.md)" .Values.image }}
    env:
      - name: POD_NAME
        valueFrom: {fieldRef: {fieldPath: metadata.name}}
      - name: POD_IP
        valueFrom: {fieldRef: {fieldPath: status.podIP}}
      - name: OPENCLAW_NODE
        value: {{ include "openclaw-edge.internal.node" . }}
      - name: OPENCLAW_GOSSIP
        value: "[$(POD_IP)]:7946"
      - name: OPENCLAW_CONFIG
        value: /etc/openclaw-edge/edge.yaml
      - name: OPENCLAW_DATA_DIR
        value: /var/lib/openclaw-edge
      - name: OPENCLAW_MAX_MEMORY
        value: {{ include "openclaw-edge.internal.maxMemory" . | quote }}
      {{- with include "openclaw-edge.internal.redisPort" . }}
      - name: OPENCLAW_REDIS
        value: ":{{ . }}"
      {{- end }}
      {{- with .Values.config.tls }}
      - name: OPENCLAW_ADDR # for the probes and kubectl exec
        value: https://localhost:8080
      - name: OPENCLAW_TLS_CA
        value: /etc/openclaw-edge/{{ trimPrefix "/etc/openclaw-edge/" (toString .cert) }}
      - name: OPENCLAW_TLS_CERT
        value: /etc/openclaw-edge/{{ trimPrefix "/etc/openclaw-edge/" (toString .cert) }}
      - name: OPENCLAW_TLS_KEY
        value: /etc/openclaw-edge/{{ trimPrefix "/etc/openclaw-edge/" (toString .key) }}
      {{- end }}
    envFrom:
      - secretRef: {name: {{ .Values.secret | default (include "openclaw-edge.internal.name" .) | quote }}}
    ports:
      - {name: http, containerPort: 8080}
      - {name: grpc, containerPort: 8081}
      - {name: metrics, containerPort: 9100}
      {{- with include "openclaw-edge.internal.redisPort" . }}
      - {name: redis, containerPort: {{ . }}}
      {{- end }}
    startupProbe: # a node replays its journal before it listens; the rest of its load delays only readiness
      exec: {command: [/usr/bin/openclaw-edge, health]}
      periodSeconds: 1
      timeoutSeconds: 5
      failureThreshold: 3600
    livenessProbe:
      exec: {command: [/usr/bin/openclaw-edge, health]}
      timeoutSeconds: 5
    readinessProbe:
      exec: {command: [/usr/bin/openclaw-edge, health, --ready]}
      periodSeconds: 5
      timeoutSeconds: 5
    lifecycle:
      preStop: {sleep: {seconds: 3}} # keep serving until the pod is removed from the Service endpoints
    resources: {{- toYaml .Values.resources | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: {drop: [ALL]}
    volumeMounts:
      - {name: config, mountPath: /etc/openclaw-edge, readOnly: true}
      - {name: data, mountPath: /var/lib/openclaw-edge}
volumes:
  - name: config
    projected:
      defaultMode: 0440
      sources:
        - configMap: {name: {{ include "openclaw-edge.internal.name" . }}}
        {{- with .Values.files }}
        - secret: {name: {{ quote . }}}
        {{- end }}
  {{- if not .Values.volumeClaim }}
  - {name: data, emptyDir: {}}
  {{- end }}
{{- end }}
