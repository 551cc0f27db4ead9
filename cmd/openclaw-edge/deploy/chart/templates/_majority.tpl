{{- /*
checkMajority fails if an upgrade would leave the cluster without a majority of its voters. Otherwise it returns the annotations of the
StatefulSet that the next upgrade needs for this check. Its arguments are root, and template, the checksum of the new pod template.

A pod that stops keeps its vote unless gossip.voters others keep running, and it goes by the setting that it had before the upgrade.
`helm template` cannot look anything up, so it checks nothing.
*/}}
{{- define "openclaw-edge.internal.checkMajority" -}}
{{- $name := include "openclaw-edge.internal.name" .root }}
{{- $set := lookup "apps/v1" "StatefulSet" .root.Release.Namespace $name }}
{{- $annotations := ($set.metadata).annotations | default dict }}
{{- $config := include "openclaw-edge.internal.installed" .root | fromYaml }}
{{- $voters := int ($config.gossip).voters }}
{{- $before := int ($set.spec).replicas }}
{{- $after := int .root.Values.replicas }}
{{- $isAlone := empty (.root.Values.config.gossip).join }}

{{- /* toRestart is how many pods must return after all have stopped. If they outnumbered the setting, any of them may have the votes. */}}
{{- $toRestart := int (get $annotations "openclaw-edge/replicas-to-restart") }}
{{- if and $isAlone $before $voters }}
{{- $toRestart = ternary (div $voters 2 | add1 | int) $before (le $before $voters) }}
{{- end }}

{{- /* remaining is how many voters run afterwards in all regions, at least. */}}
{{- $remaining := ternary $after (sub (max $voters $before) (sub $before $after)) $isAlone | int }}
{{- $removesSome := and (lt $after $before) (ge $voters 3) (or $after (not $isAlone)) }}
{{- $restarts := ne .template (get $annotations "openclaw-edge/template") }}
{{- $why := "" }}
{{- if and $removesSome (le (mul 2 $remaining) $voters) }}
{{- $why = printf "going from %d to %d replicas would leave no majority of the %d voters. First lower config.gossip.voters in an upgrade of its own. Wait until `openclaw-edge members` shows the new number and names no pod on which it differs. Then lower replicas%s" $before $after $voters (ternary ". If other regions run pods, list them in config.gossip.join" ", by less than half of that number in each upgrade" $isAlone) }}
{{- else if and $removesSome $after $restarts (le (mul 2 (sub $remaining 1)) $voters) }}
{{- $why = printf "this upgrade goes from %d to %d replicas and may also restart the pods, which would leave no majority of the %d voters. First upgrade with %d replicas. Then lower replicas in an upgrade of its own" $before $after $voters $before }}
{{- else if and $isAlone (not $before) $after (lt $after $toRestart) }}
{{- $why = printf "the stopped cluster has a majority only with %d replicas. Start that many, with config.gossip.voters set to %d. Then scale down" $toRestart $toRestart }}
{{- end }}
{{- if and $why (ne (toString (.root.Values.checks).majority) "false") }}
{{- fail (printf "%s. To upgrade anyway, set checks.majority to false" $why) }}
{{- end -}}
openclaw-edge/template: {{ quote .template }}
openclaw-edge/replicas-to-restart: {{ ternary 0 $toRestart (gt $after 0) | quote }}
{{- end }}
