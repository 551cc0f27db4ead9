{{- /* maxMemory is the nodes' --max-memory. It fails for a size with which they would not start. YAML reads off as false. */}}
{{- define "openclaw-edge.internal.maxMemory" -}}
{{- with ternary "off" (.Values.maxMemory | default "auto") (kindIs "bool" .Values.maxMemory) -}}
{{- $bytes := include "openclaw-edge.internal.bytes" . | float64 -}}
{{- if and (not (has . (list "auto" "off"))) (or (lt $bytes 67108864.0) (ge $bytes 9223372036854775808.0)) -}}
{{- fail (printf "maxMemory is %s, but a node needs at least 64Mi, and less than 8388608Ti. Use a size such as 512Mi, auto, or off" .) -}}
{{- end -}}
{{- . -}}
{{- end -}}
{{- end }}

{{- /* memoryWarning says why maxMemory does not have the intended effect, or is empty. The nodes run with such values. */}}
{{- define "openclaw-edge.internal.memoryWarning" -}}
{{- $max := include "openclaw-edge.internal.maxMemory" . -}}
{{- $limit := ((.Values.resources).limits).memory | default (((.Values.pod).resources).limits).memory -}}
{{- $maxBytes := include "openclaw-edge.internal.bytes" $max | float64 -}}
{{- $limitBytes := include "openclaw-edge.internal.bytes" $limit | float64 -}}
{{- if and (eq $max "auto") (not $limitBytes) -}}
maxMemory is auto, but the pods have no memory limit. Unless a LimitRange adds one, each may fill its whole machine. Set resources.limits.memory, or set maxMemory to a size.
{{- else if and (eq $max "auto") (lt $limitBytes 67108864.0) -}}
maxMemory is auto, but a node needs at least 64Mi. Raise resources.limits.memory.
{{- else if and $limitBytes (gt $maxBytes $limitBytes) -}}
maxMemory is {{ $max }}, but the pods' lower memory limit applies instead. Raise resources.limits.memory, or set maxMemory to auto.
{{- end -}}
{{- end }}

{{- /* bytes is the value of a Kubernetes quantity, such as 1.5Gi, 500M or 1e9, which may also end in B. It is 0 for anything else. */}}
{{- define "openclaw-edge.internal.bytes" -}}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "P" 1e15 "E" 1e18 "Ki" 0x1p10 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 "Pi" 0x1p50 "Ei" 0x1p60 -}}
{{- $text := toString . | trim | trimSuffix "B" -}}
{{- $unit := regexFind "[A-Za-z]*$" $text -}}
{{- mulf (trimSuffix $unit $text | float64) (get $units $unit | float64) -}}
{{- end }}
