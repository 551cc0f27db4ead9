# Rate limiting for an API behind Envoy, with OpenClaw Edge as the rate limit service.
# Documentation: cmd/openclaw-edge/docs/integrations/envoy.md
#
#   client ──▶ Envoy :8000 ──▶ API :3000
#                  │ ShouldRateLimit, gRPC
#                  ▼
#              openclaw-edge :8081
#
# The node's config:
#
#   limits:
#     - {name: logins, key: ip, capacity: 5, refill_rate: 5/15m, when: {method: POST, path: /login}}
#     - {name: per-user, capacity: 100, refill_rate: 10}
#     - {name: per-ip, key: ip, capacity: 300, refill_rate: 30}
#   groups:
#     routes: [logins]
#   envoy:
#     domains:
#       edge:
#         - {match: [{key: remote_address}, {key: method, pattern: "*", shared: true}], prefix: true, limit: routes}
#         - {match: [{key: user}], limit: per-user}
#         - {match: [{key: remote_address}], limit: per-ip}
#
# Then start Envoy: envoy -c envoy.yaml
#
# To limit another route, add a limit with "when" to the group. Do not use an Envoy route for
# this: match: {path: /login} misses /login/, /LOGIN and /%6cogin, which your API may serve.
#
# By default, requests are limited by client address. To also limit by authenticated user,
# remove every "#user" marker and put your authentication filter before the rate limit
# filter. It must overwrite x-user-id, as jwt_authn does with claim_to_headers. Otherwise
# a client could invent names, or use up the limits of other users.
#
# A strict limit denies a request that its leader has not decided in half of the timeout. To wait
# for a distant leader or an election, and to fail closed, delete the lines that end in "#default"
# and remove every "#strict" marker: wait 4 s, then return 503.
#
# To use a second node when the first is not ready, remove every "#failover" marker, set its
# IP address, and raise the timeout of the rate limit filter as its comment says.
#
# If the node has api.require_token, remove every "#token" marker and replace API_TOKEN.
#
# If the node uses TLS, remove every "#tls" marker and copy its CA to /etc/ssl/openclaw-ca.pem.
# Every certificate from `openclaw-edge init` has the name localhost. With other certificates,
# replace it with a name that all nodes have.

static_resources:
  listeners:
    - name: api
      address: {socket_address: {address: 127.0.0.1, port_value: 8000}}
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: api
                use_remote_address: true
                # Behind a load balancer or CDN, set this to the number of addresses that they append to
                # X-Forwarded-For. Clients must then have no other way to reach Envoy.
                xff_num_trusted_hops: 0
                # To let cross-origin pages read a 429, and the rate limit headers of every response,
                # remove every "#cors" marker and set the origin.
                #cors local_reply_config:
                #cors   mappers:
                #cors     - filter: {status_code_filter: {comparison: {op: EQ, value: {default_value: 429, runtime_key: openclaw.refused}}}}
                #cors       headers_to_add:
                #cors         - header: {key: access-control-allow-origin, value: "https://app.example"}
                #cors         - header: {key: access-control-allow-credentials, value: "true"}
                route_config:
                  virtual_hosts:
                    - name: api
                      domains: ["*"]
                      request_headers_to_add:
                        - header: {key: x-forwarded-host, value: "%REQ(:AUTHORITY)%"}
                          append_action: OVERWRITE_IF_EXISTS_OR_ADD
                      # Envoy appends this to the API's own list, and also adds it to a 429.
                      #cors response_headers_to_add:
                      #cors   - header: {key: access-control-expose-headers, value: "ratelimit, ratelimit-policy, retry-after, x-ratelimit-reason"}
                      routes:
                        # CORS preflight requests are not counted.
                        - match:
                            prefix: /
                            headers:
                              - {name: ":method", string_match: {exact: OPTIONS}}
                              - {name: access-control-request-method, string_match: {safe_regex: {regex: ".+"}}}
                          route: {cluster: api}
                        - match: {prefix: /}
                          route:
                            cluster: api
                            rate_limits:
                              # Each list of actions makes one descriptor with its own bucket. The
                              # request is denied if any descriptor is over its limit.
                              - actions:
                                  - remote_address: {}
                              # For conditions. If a condition or a key needs a header, append it as in the
                              # "#header" line, and list it in the node's rule: headers: [x-user-id].
                              - actions:
                                  - remote_address: {}
                                  - request_headers: {header_name: ":method", descriptor_key: method}
                                  - request_headers: {header_name: ":authority", descriptor_key: host, skip_if_absent: true}
                                  - request_headers: {header_name: ":path", descriptor_key: path, skip_if_absent: true}
                                  #header - request_headers: {header_name: x-user-id, descriptor_key: x-user-id, skip_if_absent: true}
                              #user - actions:
                              #user     - request_headers: {header_name: x-user-id, descriptor_key: user}
                http_filters:
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: edge
                      # How long a request waits for the node. For a node up to 300 ms away, set 1s instead of 50 ms.
                      timeout: 0.05s #default
                      #strict timeout: 4s
                      # Fail open: allow requests if the node does not respond. Set this to true
                      # where exceeding the limit is worse than an outage (logins, paid calls).
                      # Envoy then returns 500, or status_on_error. The node never returns an
                      # error for client-supplied values, so clients cannot trigger this path.
                      failure_mode_deny: false #default
                      #strict failure_mode_deny: true
                      #strict status_on_error: {code: ServiceUnavailable}
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service:
                          envoy_grpc: {cluster_name: openclaw_edge}
                          #token initial_metadata: [{key: authorization, value: "Bearer API_TOKEN"}]
                          # A node that is loading or stopping has counted nothing, so the call goes to another.
                          retry_policy:
                            retry_on: unavailable,connect-failure,refused-stream
                            num_retries: 2 # the nearest node can fail twice, because it has two priorities
                            retry_back_off: {base_interval: 0.005s, max_interval: 10s} # Envoy also limits each attempt to max_interval
                            retry_priority:
                              name: envoy.retry_priorities.previous_priorities
                              typed_config:
                                "@type": type.googleapis.com/envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig
                                update_frequency: 1
                      # The node sends RateLimit and RateLimit-Policy (draft 12), and Retry-After.
                      # To add Envoy's own x-ratelimit-* headers (draft 03), uncomment:
                      # enable_x_ratelimit_headers: DRAFT_VERSION_03
                  - name: envoy.filters.http.router
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.router.v3.Router
  clusters:
    - name: api
      connect_timeout: 1s
      type: STATIC
      load_assignment:
        cluster_name: api
        endpoints:
          - lb_endpoints:
              - endpoint: {address: {socket_address: {address: 127.0.0.1, port_value: 3000}}}
    - name: openclaw_edge
      connect_timeout: 1s # for TCP and TLS together
      type: STATIC
      # gRPC needs HTTP/2. Keepalive pings detect dead connections.
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config:
            http2_protocol_options:
              connection_keepalive: {interval: 30s, timeout: 5s}
      # A node reports NOT_SERVING whenever /readyz fails: while restoring, leaving or without
      # a majority. Envoy then prefers a ready node. If there is none, it still asks the others,
      # because a node without a majority keeps limiting. So do not set healthy_panic_threshold to 0.
      health_checks:
        - timeout: 2s
          interval: 1s
          no_traffic_interval: 1s # by default, an Envoy that starts before its node avoids it for 60 s
          unhealthy_threshold: 1
          healthy_threshold: 1
          grpc_health_check: {service_name: envoy.service.ratelimit.v3.RateLimitService}
      circuit_breakers:
        thresholds: [{max_retries: 1024}] # by default, only three calls can be retried at a time
      load_assignment:
        cluster_name: openclaw_edge
        endpoints:
          - lb_endpoints:
              - endpoint: {address: &nearest {socket_address: {address: 127.0.0.1, port_value: 8081}}}
          #failover - priority: 1
          #failover   lb_endpoints:
          #failover     - endpoint: {address: &second {socket_address: {address: 10.0.1.2, port_value: 8081}}}
          # If neither node is ready, ask them in the same order. Otherwise Envoy would pick one at
          # random, although in a partition it may reach only the nearest.
          #failover - priority: 2
          #failover   lb_endpoints:
          #failover     - endpoint: {address: *nearest, health_check_config: {disable_active_health_check: true}}
          #failover - priority: 3
          #failover   lb_endpoints:
          #failover     - endpoint: {address: *second, health_check_config: {disable_active_health_check: true}}
      #tls transport_socket:
      #tls   name: envoy.transport_sockets.tls
      #tls   typed_config:
      #tls     "@type": type.googleapis.com/envoy.extensions.transport_sockets.tls.v3.UpstreamTlsContext
      #tls     common_tls_context:
      #tls       alpn_protocols: [h2] # the node requires it, and health checks do not offer it by default
      #tls       tls_params: {tls_maximum_protocol_version: TLSv1_3} # saves a round trip
      #tls       validation_context:
      #tls         trusted_ca: {filename: /etc/ssl/openclaw-ca.pem}
      #tls         match_typed_subject_alt_names: # without this, Envoy accepts any certificate from the CA
      #tls           - {san_type: DNS, matcher: {exact: localhost}}
      # If the node sets client_ca, also remove the markers below.
      #mutual       tls_certificates:
      #mutual         - certificate_chain: {filename: /etc/envoy/client.pem}
      #mutual           private_key: {filename: /etc/envoy/client.key}
