# Rate limiting at Istio's ingress gateway, with OpenClaw Edge as the rate limit service.
# Documentation: cmd/openclaw-edge/docs/integrations/envoy.md
#
# The nodes need the config in the header comment of envoy.yaml. Set the gateway's namespace
# and labels, and the name of the nodes' Service (twice). Then: kubectl apply -f istio.yaml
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
            timeout: 0.05s
            failure_mode_deny: false # true rejects requests while no node responds
            rate_limit_service:
              transport_api_version: V3
              grpc_service:
                # Istio creates this cluster, and uses HTTP/2 because the Service's port is named grpc.
                envoy_grpc:
                  cluster_name: outbound|8081||openclaw-edge.default.svc.cluster.local
                  authority: openclaw-edge.default.svc.cluster.local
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
