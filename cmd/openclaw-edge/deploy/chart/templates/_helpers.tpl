{{- /*
Named templates are global in Helm, and a parent chart's replace ours. The chart's name alone is not enough as a prefix: a chart that
wraps this one often has the same name, and `helm create` gives it openclaw-edge.name and openclaw-edge.labels.
*/}}

{{- /* name is the base name of all objects. It is unique per release within a namespace, and does not depend on an alias. */}}
{{- define "openclaw-edge.internal.name" -}}
{{ .Values.fullnameOverride | default (printf "%s-edge" .Release.Name) }}
{{- end }}

{{- define "openclaw-edge.internal.labels" -}}
app.kubernetes.io/name: {{ .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- /* cluster is the default cluster name, shortened to at most 64 characters. */}}
{{- define "openclaw-edge.internal.cluster" -}}
{{- $name := printf "%s.%s" .Release.Namespace .Release.Name -}}
{{- if le (len $name) 64 }}{{ $name }}{{ else }}{{ trunc 55 $name }}-{{ $name | sha256sum | trunc 8 }}{{ end -}}
{{- end }}

{{- /* node is a pod's node name. It includes the region, because pod names repeat across regions. */}}
{{- define "openclaw-edge.internal.node" -}}
{{- $region := .Values.config.region | default "default" -}}
{{- if gt (len (printf "%s-99.%s" (include "openclaw-edge.internal.name" .) $region)) 64 }}
{{- fail (printf "node names such as %s-0.%s could exceed 64 characters. Choose a shorter name for the release or for config.region" (include "openclaw-edge.internal.name" .) $region) }}
{{- end -}}
$(POD_NAME).{{ $region }}
{{- end }}

{{- /* config is the nodes' config file: .Values.config plus the cluster name, the voters and the pods' join addresses. The Service lists only pods that
have an IP address. Without their names, one that starts first with a new volume would take itself for the whole cluster. */}}
{{- define "openclaw-edge.internal.config" -}}
{{- $config := deepCopy .Values.config -}}
{{- $gossip := $config.gossip | default dict -}}
{{- $name := include "openclaw-edge.internal.name" . -}}
{{- $join := list (printf "%s-pods:7946" $name) -}}
{{- range until (min 7 .Values.replicas | int) }}{{ $join = append $join (printf "%s-%d.%s-pods:7946" $name . $name) }}{{ end -}}
{{- $isVoter := ne (toString $gossip.vote | lower) "false" -}}
{{- if and (ge (int $config.compatibility_level) 2) $isVoter (kindIs "invalid" $gossip.voters) -}}
{{- $_ := unset $gossip "voters" -}}
{{- with include "openclaw-edge.internal.voters" . }}{{ $_ := set $gossip "voters" (int .) }}{{ end -}}
{{- end -}}
{{- $_ := set $config "gossip" (set $gossip "join" (concat $join ($gossip.join | default list))) -}}
{{- toYaml (merge $config (dict "cluster" (include "openclaw-edge.internal.cluster" .))) -}}
{{- end }}

{{- /* voters is the default of gossip.voters at compatibility level 2. With no replicas, it stays as it was, so that the pods keep their votes as they
stop. `helm template` cannot look that up and leaves it empty, which has the same effect: a pod rejects that file. */}}
{{- define "openclaw-edge.internal.voters" -}}
{{- if (.Values.config.gossip).join -}}
{{- fail "config.gossip.join lists other nodes, so replicas is not the size of the cluster. Set config.gossip.voters to the number of pods in all regions" -}}
{{- else if int .Values.replicas -}}
{{- int .Values.replicas -}}
{{- else -}}
{{- $before := get ((lookup "v1" "ConfigMap" .Release.Namespace (include "openclaw-edge.internal.name" .)).data | default dict) "edge.yaml" | fromYaml -}}
{{- ($before.gossip).voters | default "" -}}
{{- end -}}
{{- end }}

{{- /* lists is the content of the address lists among .names, and of those that they include. */}}
{{- define "openclaw-edge.internal.lists" -}}
{{- range $name := toStrings .names -}}
{{- with get $.lists $name -}}
{{- $list := ternary . (dict "addresses" .) (kindIs "map" .) -}}
{{- toJson $list }}{{ get $.files (toString $list.file | base) -}}
{{- include "openclaw-edge.internal.lists" (dict "names" $list.addresses "lists" (omit $.lists $name) "files" $.files) -}}
{{- end -}}
{{- end -}}
{{- end }}

{{- /* newLimits is the checksum of the limits in the values. */}}
{{- define "openclaw-edge.internal.newLimits" -}}
{{- include "openclaw-edge.internal.replicated" (dict "config" (include "openclaw-edge.internal.config" . | fromYaml) "files" .Values.networkFiles) | sha256sum -}}
{{- end }}

{{- /* activeLimits is the version and the checksum of the limits that the pods will have. The ConfigMap keeps it, as its data may have been ignored. */}}
{{- define "openclaw-edge.internal.activeLimits" -}}
{{- $map := lookup "v1" "ConfigMap" .Release.Namespace (include "openclaw-edge.internal.name" .) -}}
{{- $files := $map.data | default dict -}}
{{- $before := get $files "edge.yaml" | fromYaml -}}
{{- $previous := printf "%d %s" (int64 $before.version) (include "openclaw-edge.internal.replicated" (dict "config" $before "files" $files) | sha256sum) -}}
{{- $active := dig "metadata" "annotations" "openclaw-edge/limits" $previous $map -}}
{{- $version := int64 .Values.config.version -}}
{{- $hasPeers := or (gt (int .Values.replicas) 1) (.Values.config.gossip).join -}}
{{- if and $before $hasPeers (le $version (splitList " " $active | first | int64)) -}}
{{- $active -}}
{{- else -}}
{{- $version }} {{ include "openclaw-edge.internal.newLimits" . -}}
{{- end -}}
{{- end }}

{{- /* replicated is what a running cluster takes only from a higher version: the limits of .config, and the address lists that they name. */}}
{{- define "openclaw-edge.internal.replicated" -}}
{{- $limits := pick .config "limits" "keys" "groups" "plans" | toJson -}}
{{- $names := list -}}
{{- range regexFindAll `"(exempt|ip)":("[^"]*"|\[[^\]]*\])` $limits -1 -}}
{{- $names = concat $names (printf "{%s}" . | fromJson | values | first | toStrings) -}}
{{- end -}}
{{- $limits }}{{ include "openclaw-edge.internal.lists" (dict "names" (uniq $names) "lists" (.config.networks | default dict) "files" (.files | default dict)) -}}
{{- end }}

{{- /* redisPort is the port for Redis clients, or empty. The value redis can be missing: `helm upgrade --reuse-values` never adds a default. */}}
{{- define "openclaw-edge.internal.redisPort" -}}
{{- with .Values.redis }}{{ if .enabled }}{{ .port | default 6379 | int }}{{ end }}{{ end -}}
{{- end }}
