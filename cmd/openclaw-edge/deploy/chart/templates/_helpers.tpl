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

{{- /* config is the nodes' config file: .Values.config plus what the chart knows, such as the pods' join addresses. The Service lists only pods that
have an IP address. Without their names, one that starts first with a new volume would take itself for the whole cluster. */}}
{{- define "openclaw-edge.internal.config" -}}
{{- $config := deepCopy .Values.config -}}
{{- $gossip := $config.gossip | default dict -}}
{{- $api := $config.api | default dict -}}
{{- $name := include "openclaw-edge.internal.name" . -}}
{{- $join := list (printf "%s-pods:7946" $name) -}}
{{- range until (min 7 .Values.replicas | int) }}{{ $join = append $join (printf "%s-%d.%s-pods:7946" $name . $name) }}{{ end -}}
{{- $isVoter := ne (toString $gossip.vote | lower) "false" -}}
{{- if and $isVoter (kindIs "invalid" $gossip.voters) -}}
{{- $_ := set $gossip "voters" (include "openclaw-edge.internal.voters" . | int) -}}
{{- end -}}
{{- if kindIs "invalid" $api.require_token -}}
{{- $_ := set $config "api" (set $api "require_token" (include "openclaw-edge.internal.requireToken" . | eq "true")) -}}
{{- end -}}
{{- if ne (toString ($config.compatibility_level | default 2)) "2" -}}
{{- fail "config.compatibility_level can only be 2. Remove it, and see cmd/openclaw-edge/docs/changelog.md" -}}
{{- end -}}
{{- /* Without the level, an image of 270fc67 would tolerate mistakes after a rollback. */}}
{{- $_ := set $config "compatibility_level" 2 -}}
{{- $_ := set $config "gossip" (set $gossip "join" (concat $join ($gossip.join | default list))) -}}
{{- toYaml (merge $config (dict "cluster" (include "openclaw-edge.internal.cluster" .))) -}}
{{- end }}

{{- /* installed is the config file that the pods have before this upgrade, or empty. */}}
{{- define "openclaw-edge.internal.installed" -}}
{{- get ((lookup "v1" "ConfigMap" .Release.Namespace (include "openclaw-edge.internal.name" .)).data | default dict) "edge.yaml" -}}
{{- end }}

{{- /* seesCluster is empty under `helm template`, whose lookups find nothing. A real list is an object even if it has no items, and Helm itself needs
the right to list Secrets. */}}
{{- define "openclaw-edge.internal.seesCluster" -}}
{{- if or (include "openclaw-edge.internal.installed" .) (lookup "v1" "Secret" .Release.Namespace "") }}true{{ end -}}
{{- end }}

{{- /* requireToken is the default of api.require_token: true, unless there may be pods that serve callers without the token. */}}
{{- define "openclaw-edge.internal.requireToken" -}}
{{- $installed := include "openclaw-edge.internal.installed" . | fromYaml -}}
{{- $isNew := and (not $installed) (include "openclaw-edge.internal.seesCluster" .) -}}
{{- if not (or $isNew (eq (toString ($installed.api).require_token | lower) "true")) -}}
{{- fail "set config.api.require_token. Use true for a new installation, or if all callers send the API token. Use false to keep serving callers without it, which lets anyone who reaches the Service spend credits. See cmd/openclaw-edge/docs/operations/kubernetes.md" -}}
{{- end -}}
true
{{- end }}

{{- /* voters is the default of gossip.voters. With no replicas, it stays as it was, so that the pods keep their votes as they stop. */}}
{{- define "openclaw-edge.internal.voters" -}}
{{- if (.Values.config.gossip).join -}}
{{- fail "config.gossip.join lists other nodes, so replicas is not the size of the cluster. Set config.gossip.voters to the number of pods in all regions" -}}
{{- end -}}
{{- or (int .Values.replicas) ((include "openclaw-edge.internal.installed" . | fromYaml).gossip).voters (fail "replicas is 0, so set config.gossip.voters to the number of pods that the cluster has when it runs") -}}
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

{{- /* limits is the version and the checksum of the limits in the values. It fails if they have changed without a higher version, because the pods
would ignore them. The ConfigMap keeps the result, as the pods may have ignored its data under an earlier chart. */}}
{{- define "openclaw-edge.internal.limits" -}}
{{- $map := lookup "v1" "ConfigMap" .Release.Namespace (include "openclaw-edge.internal.name" .) -}}
{{- $files := $map.data | default dict -}}
{{- $before := get $files "edge.yaml" | fromYaml -}}
{{- $previous := printf "%d %s" (int64 $before.version) (include "openclaw-edge.internal.replicated" (dict "config" $before "files" $files) | sha256sum) -}}
{{- $active := dig "metadata" "annotations" "openclaw-edge/limits" $previous $map | splitList " " -}}
{{- $version := int64 .Values.config.version -}}
{{- $checksum := include "openclaw-edge.internal.replicated" (dict "config" (toYaml .Values.config | fromYaml) "files" .Values.networkFiles) | sha256sum -}}
{{- $hasPeers := or (gt (int .Values.replicas) 1) (.Values.config.gossip).join -}}
{{- if and $before $hasPeers (le $version (first $active | int64)) -}}
{{- if ne $checksum (last $active) -}}
{{- fail (printf "the limits or their address lists have changed, but config.version is not higher. Set it to %d" (first $active | add1)) -}}
{{- end -}}
{{- $version = first $active -}}
{{- end -}}
{{- $version }} {{ $checksum -}}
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
