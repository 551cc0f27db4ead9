# Rate limiting at Istio's ingress gateway, with OpenClaw Edge as the rate limit service.
# Documentation: cmd/openclaw-edge/docs/integrations/envoy.md
#
# The nodes need the config in the header comment of envoy.yaml. Set the gateway's namespace
# and labels, and the name of the nodes' Service wherever it appears.
# Then: kubectl apply -f istio.yaml
#
# If the node has api.require_token, remove every "#token" marker and replace API_TOKEN.
#
# If the nodes use TLS, remove every "#tls" marker and give the gateway their CA:
#   kubectl -n istio-system create secret generic openclaw-edge-cacert --from-file=cacert=ca.pem
# Every certificate from `openclaw-edge init` has the name localhost. With other certificates,
# replace it with a name that all nodes have.
#
# Behind a load balancer or CDN, annotate the gateway's pods with the number of addresses
# that they append to X-Forwarded-For:
#   proxy.istio.io/config: '{"gatewayTopology": {"numTrustedProxies": 1}}'
# A network load balancer appends none. For it, set externalTrafficPolicy: Local on the
# gateway's Service, or visitors share the addresses of the Kubernetes nodes.

apiVersion: networking.istio.io/v1alpha3
kind: EnvoyFilter
metadata:
  name: openclaw-edge
  namespace: istio-system
spec:
  workloadSelector:
    labels: {istio: ingressgateway}
  configPatches:
    - applyTo: HTTP_FILTER
      match:
        context: GATEWAY
        listener:
          filterChain:
            filter:
              name: envoy.filters.network.http_connection_manager
              subFilter: {name: envoy.filters.http.router}
      patch:
        operation: INSERT_BEFORE
        value:
          name: envoy.filters.http.ratelimit
          typed_config:
            "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
            domain: edge
            timeout: 0.05s # for a node up to 300 ms away, set 1s
            failure_mode_deny: false # true rejects requests while no node responds
            rate_limit_service:
              transport_api_version: V3
              grpc_service:
                # Istio creates this cluster, and uses HTTP/2 because the Service's port is named grpc.
                envoy_grpc:
                  cluster_name: outbound|8081||openclaw-edge.default.svc.cluster.local
                  authority: openclaw-edge.default.svc.cluster.local
                #token initial_metadata: [{key: authorization, value: "Bearer API_TOKEN"}]
                # A node that is loading or stopping has counted nothing, so the call goes to another.
                retry_policy:
                  retry_on: unavailable,connect-failure,refused-stream
                  retry_back_off: {base_interval: 0.005s, max_interval: 10s} # Envoy also limits each attempt to max_interval
                  retry_host_predicate:
                    - name: envoy.retry_host_predicates.previous_hosts
                      typed_config:
                        "@type": type.googleapis.com/envoy.extensions.retry.host.previous_hosts.v3.PreviousHostsPredicate
                  host_selection_retry_max_attempts: 3
    # The descriptors, for every host of the gateway. Without them, the filter never calls a node.
    - applyTo: VIRTUAL_HOST
      match: {context: GATEWAY}
      patch:
        operation: MERGE
        value:
          rate_limits:
            - actions:
                - remote_address: {}
            - actions:
                - remote_address: {}
                - request_headers: {header_name: ":method", descriptor_key: method}
                - request_headers: {header_name: ":authority", descriptor_key: host, skip_if_absent: true}
                - request_headers: {header_name: ":path", descriptor_key: path, skip_if_absent: true}
#tls ---
#tls apiVersion: networking.istio.io/v1beta1
#tls kind: DestinationRule
#tls metadata:
#tls   name: openclaw-edge
#tls   namespace: istio-system
#tls spec:
#tls   host: openclaw-edge.default.svc.cluster.local
#tls   workloadSelector:
#tls     matchLabels: {istio: ingressgateway}
#tls   trafficPolicy:
#tls     portLevelSettings:
#tls       - port: {number: 8081}
#tls         tls: {mode: SIMPLE, credentialName: openclaw-edge-cacert, subjectAltNames: [localhost]}
