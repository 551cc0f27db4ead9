apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "name" . }}
  labels: {{- include "labels" . | nindent 4 }}
data:
  edge.yaml: |
    {{- include "config" . | nindent 4 }}
{{- if not .Values.secret }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "name" .)).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "name" . }}
  labels: {{- include "labels" . | nindent 4 }}
data: # generated once, because a new gossip key would split the cluster
  {{- merge $old (dict "GOSSIP_KEY" (randBytes 32 | b64enc) "OPENCLAW_API_TOKEN" (randAlphaNum 43 | b64enc)) | toYaml | nindent 2 }}
{{- end }}
