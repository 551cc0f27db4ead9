{{- /* name is the base name of all objects. It is unique per release within a namespace. */}}
{{- define "name" -}}
{{ .Release.Name }}-edge
{{- end }}

{{- define "labels" -}}
app.kubernetes.io/name: {{ .Chart.Name }}
app.kubernetes.io/instance: {{ .Release.Name }}
{{- end }}

{{- /* cluster is the default cluster name, shortened to at most 64 characters. */}}
{{- define "cluster" -}}
{{- $name := printf "%s.%s" .Release.Namespace .Release.Name -}}
{{- if le (len $name) 64 }}{{ $name }}{{ else }}{{ trunc 55 $name }}-{{ $name | sha256sum | trunc 8 }}{{ end -}}
{{- end }}

{{- /* node is a pod's node name. It includes the region, because pod names repeat across regions. */}}
{{- define "node" -}}
{{- $region := .Values.config.region | default "default" -}}
{{- if gt (len (printf "%s-99.%s" (include "name" .) $region)) 64 }}
{{- fail (printf "node names such as %s-0.%s could exceed 64 characters. Choose a shorter name for the release or for config.region" (include "name" .) $region) }}
{{- end -}}
$(POD_NAME).{{ $region }}
{{- end }}

{{- /* config is the nodes' config file: .Values.config plus the cluster name and the pods' join address. */}}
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
