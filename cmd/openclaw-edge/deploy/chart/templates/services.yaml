# The API.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "openclaw-edge.internal.name" . }}
  labels: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
spec:
  selector: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
  publishNotReadyAddresses: {{ .Values.publishNotReadyAddresses }}
  ports:
    - {name: http, port: 8080}
    - {name: grpc, port: 8081}
    - {name: metrics, port: 9100}
    {{- with include "openclaw-edge.internal.redisPort" . }}
    - {name: redis, port: {{ . }}}
    {{- end }}
---
# Headless Service for peer discovery. Pods must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "openclaw-edge.internal.name" . }}-pods
  labels: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
spec:
  selector: {{- include "openclaw-edge.internal.labels" . | nindent 4 }}
  clusterIP: None
  publishNotReadyAddresses: true
  ports:
    - {name: gossip, port: 7946}
    - {name: gossip-udp, port: 7946, protocol: UDP}
