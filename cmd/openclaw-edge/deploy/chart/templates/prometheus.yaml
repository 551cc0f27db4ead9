{{- with .Values.prometheus }}
{{- if .monitor }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ include "name" $ }}
  labels: {{- include "labels" $ | nindent 4 }}
    {{- with .labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  selector:
    matchLabels: {{- include "labels" $ | nindent 6 }}
  endpoints:
    - port: metrics
      interval: 15s
      {{- with $.Values.config.tls }}
      scheme: https
      tlsConfig:
        insecureSkipVerify: true # pods are scraped by IP address, which the certificate does not include
        cert: {secret: {name: {{ $.Values.files }}, key: {{ .cert }}}}
        keySecret: {name: {{ $.Values.files }}, key: {{ .key }}}
      {{- end }}
{{- end }}
{{- if .rules }}
{{- range $path, $rules := $.Files.Glob "rules/*.yml" }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "name" $ }}-{{ base $path | trimSuffix ".yml" }}
  labels: {{- include "labels" $ | nindent 4 }}
    {{- with $.Values.prometheus.labels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  {{- toString $rules | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
