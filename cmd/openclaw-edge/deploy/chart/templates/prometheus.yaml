{{- with .Values.prometheus }}
{{- if .monitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "openclaw-edge.internal.name" $ }}
  labels: {{- include "openclaw-edge.internal.labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "openclaw-edge.internal.labels" $ | nindent 6 }}
  endpoints:
    - port: metrics
      interval: 15s
      {{- with $.Values.config.tls }}
      scheme: https
      tlsConfig:
        insecureSkipVerify: true # pods are scraped by IP address, which the certificate does not include
        cert: {secret: {name: {{ quote $.Values.files }}, key: {{ quote .cert }}}}
        keySecret: {name: {{ quote $.Values.files }}, key: {{ quote .key }}}
      {{- end }}
{{- end }}
{{- if .rules }}
{{- range $path, $rules := $.Files.Glob "rules/*.yml" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "openclaw-edge.internal.name" $ }}-{{ base $path | trimSuffix ".yml" }}
  labels: {{- include "openclaw-edge.internal.labels" $ | nindent 4 }}
    {{- with $.Values.prometheus.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- toString $rules | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
