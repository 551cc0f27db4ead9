{{- /* name is that of all objects. Releases of one namespace differ in it. */}}
{{- define "name" -}}
{{ .Release.Name }}-edge
{{- end }}

{{- define "labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* cluster is the same in all regions, and has at most 64 letters. */}}
{{- define "cluster" -}}
{{- $name := printf "%s.%s" .Release.Namespace .Release.Name -}}
{{- if le (len $name) 64 }}{{ $name }}{{ else }}{{ trunc 55 $name }}-{{ $name | sha256sum | trunc 8 }}{{ end -}}
{{- end }}

{{- /* node is the name of a pod's node: pods of other regions have the same names. */}}
{{- define "node" -}}
{{- $region := .Values.config.region | default "default" -}}
{{- if gt (len (printf "%s-99.%s" (include "name" .) $region)) 64 }}
{{- fail (printf "the nodes' names would have more than 64 letters: %s-0.%s. Choose a shorter name for the release, or for config.region" (include "name" .) $region) }}
{{- end -}}
$(POD_NAME).{{ $region }}
{{- end }}

{{- /* config is the nodes' file: that of the values, with a name for the cluster, and with the pods' addresses. */}}
{{- define "config" -}}
{{- $config := deepCopy .Values.config -}}
{{- $gossip := $config.gossip | default dict -}}
{{- $join := prepend ($gossip.join | default list) (printf "%s-pods:7946" (include "name" .)) -}}
{{- $_ := set $config "gossip" (set $gossip "join" $join) -}}
{{- toYaml (merge $config (dict "cluster" (include "cluster" .))) -}}
{{- end }}

{{- /* redisPort is the port for Redis clients, or empty. `helm upgrade --reuse-values` from an older chart has no value redis. */}}
{{- define "redisPort" -}}
{{- with .Values.redis }}{{ if .enabled }}{{ .port | default 6379 | int }}{{ end }}{{ end -}}
{{- end }}
