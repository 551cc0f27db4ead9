{{- /*
A running node ignores an invalid file, and then fails at its next start. So a Job checks the new file with the new image and the pods' variables before an upgrade.
The value checks can be missing: `helm upgrade --reuse-values` never adds a default.
*/}}
{{- if ne (toString (.Values.checks).config) "false" }}
{{- $name := printf "%s-check" (include "openclaw-edge.internal.name" .) }}
{{- $config := include "openclaw-edge.internal.config" . }}
{{- $pod := include "openclaw-edge.internal.checkPod" . }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  {{- include "openclaw-edge.internal.checkMetadata" . | nindent 2 }}
    helm.sh/hook-weight: "-1"
data:
  {{- with .Values.networkFiles }}{{ toYaml . | nindent 2 }}{{ end }}
  edge.yaml: |
    {{- $config | nindent 4 }}
---
apiVersion: batch/v1
kind: Job
metadata:
  {{- /* kubectl apply neither changes a Job nor runs it again, so each check needs its own name. */}}
  name: {{ trunc 54 $name | trimSuffix "-" }}-{{ print $config $pod (.Values.networkFiles | default "") | sha256sum | trunc 8 }}
  {{- include "openclaw-edge.internal.checkMetadata" . | nindent 2 }}
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  activeDeadlineSeconds: 240 # for an image or a Secret that does not exist; Helm waits 300 s by default
  ttlSecondsAfterFinished: 3600
  template: {{- $pod | nindent 4 }}
{{- end }}
{{- define "openclaw-edge.internal.checkMetadata" -}}
labels: {{- include "openclaw-edge.internal.checkLabels" . | nindent 2 }}
annotations:
  helm.sh/hook: pre-upgrade
  helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
{{- end }}
{{- /* checkLabels must not match the selectors of the Services and the PodDisruptionBudget. */}}
{{- define "openclaw-edge.internal.checkLabels" -}}
app.kubernetes.io/name: {{ printf "%s-check" .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}
{{- /* checkPod is a node's pod without its data, its sidecars, and the rules that keep it away from other nodes. */}}
{{- define "openclaw-edge.internal.checkPod" -}}
{{- $nodes := (include "openclaw-edge.internal.template" . | fromYaml).spec }}
{{- /*
The release may create what these fields name only after its hooks, so keep just those that the running pods use. A ServiceAccount can hold
the pull secrets, so it is not always dropped. Kubernetes derives priority, preemptionPolicy and overhead from the classes.
*/}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace (include "openclaw-edge.internal.name" .) | dig "spec" "template" "spec" dict }}
{{- range list "serviceAccountName" "serviceAccount" "priorityClassName" "runtimeClassName" "schedulerName" }}
{{- if not (deepEqual (get $nodes .) (get $running .)) }}{{ $nodes = omit $nodes . }}{{ end }}
{{- end }}
{{- $nodes = omit $nodes "priority" "preemptionPolicy" "overhead" "resourceClaims" }}
{{- $container := first $nodes.containers }}
{{- $volume := first $nodes.volumes }}
{{- $_ := set (first $volume.projected.sources).configMap "name" (printf "%s-check" (include "openclaw-edge.internal.name" .)) -}}
metadata:
  labels: {{- include "openclaw-edge.internal.checkLabels" . | nindent 4 }}
    sidecar.istio.io/inject: "false" # a Job does not end while a sidecar runs
    kuma.io/sidecar-injection: disabled
  annotations:
    sidecar.istio.io/inject: "false"
    linkerd.io/inject: disabled
    consul.hashicorp.com/connect-inject: "false"
spec:
  {{- omit $nodes "containers" "initContainers" "volumes" "affinity" "topologySpreadConstraints" "terminationGracePeriodSeconds" "restartPolicy" | toYaml | nindent 2 }}
  {{- with ($nodes.affinity).nodeAffinity }}
  affinity: {nodeAffinity: {{ toJson . }}}
  {{- end }}
  restartPolicy: Never
  volumes: [{{ toJson $volume }}]
  containers:
    - name: check
      image: {{ quote $container.image }}
      args: [check, /etc/openclaw-edge/edge.yaml]
      terminationMessagePolicy: FallbackToLogsOnError
      {{- /* The Job's own pod name would make too long a node name. */}}
      {{- $env := prepend (rest $container.env) (dict "name" "POD_NAME" "value" (printf "%s-0" (include "openclaw-edge.internal.name" .))) }}
      {{- if not .Values.secret }}
      {{- /* The generated Secret does not exist yet if the last revision had its own. */}}
      {{- $_ := set (first $container.envFrom).secretRef "optional" true }}
      {{- $secret := (lookup "v1" "Secret" .Release.Namespace (include "openclaw-edge.internal.name" .)).data | default dict }}
      {{- range $name := list "GOSSIP_KEY" "OPENCLAW_API_TOKEN" }}
      {{- if not (hasKey $secret $name) }}{{ $env = append $env (dict "name" $name "value" (b64enc "a placeholder for the check only")) }}{{ end }}
      {{- end }}
      {{- end }}
      env: {{ toJson $env }}
      envFrom: {{ toJson $container.envFrom }}
      resources: # a ResourceQuota may require all four
        requests: {cpu: 100m, memory: 256Mi}
        limits: {cpu: 100m, memory: 256Mi}
      securityContext: {{ toJson $container.securityContext }}
      volumeMounts: [{{ toJson (first $container.volumeMounts) }}]
{{- end }}
