apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "openclaw-edge.internal.name" . }}
  labels: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
  annotations: {openclaw-edge/limits: {{ include "openclaw-edge.internal.limits" . | quote }}}
data:
  {{- with .Values.networkFiles }}{{ toYaml . | nindent 2 }}{{ end }}
  edge.yaml: |
    {{- include "openclaw-edge.internal.config" . | nindent 4 }}
{{- if not .Values.secret }}
{{- if not (include "openclaw-edge.internal.seesCluster" .) }}
{{- fail "without access to the cluster, as with `helm template` and Argo CD, each run would generate a new gossip key and split the cluster. Create a Secret with GOSSIP_KEY and OPENCLAW_API_TOKEN, and set secret to its name. See cmd/openclaw-edge/docs/operations/kubernetes.md" }}
{{- end }}
{{- $old := (lookup "v1" "Secret" .Release.Namespace (include "openclaw-edge.internal.name" .)).data | default dict }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ include "openclaw-edge.internal.name" . }}
  labels: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
data: # generated once, because a new gossip key would split the cluster
  {{- merge $old (dict "GOSSIP_KEY" (randBytes 32 | b64enc) "OPENCLAW_API_TOKEN" (randAlphaNum 43 | b64enc)) | toYaml | nindent 2 }}
{{- end }}
