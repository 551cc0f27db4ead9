# A daily LLM token budget per API key, using Envoy and OpenClaw Edge.
# Documentation: cmd/openclaw-edge/docs/integrations/envoy.md
#
#   before the request   a descriptor with 0 hits checks that some budget is left
#   after the response   a second one reports usage.total_tokens (OpenAI format)
#
# The node's config:
#
#   keys:
#     api_key: {header: Authorization, hash: true}
#   limits:
#     - {name: tokens, key: api_key, capacity: 1000000, window: day, counts: tokens}
#   envoy:
#     domains:
#       ai:
#         - {match: [{key: api_key}], limit: tokens, charge: true}
#
# Then start Envoy 1.40 or later: envoy -c envoy-ai.yaml
#
# This file does not authenticate: your API must reject missing and invalid API keys.
# See envoy.yaml for the markers "#failover", "#token" and "#tls".
#
# Envoy AI Gateway counts LLM tokens itself. With it, delete the three filters between
# ratelimit and router, and replace ai:tokens with io.envoy.ai_gateway:llm_total_token.

static_resources:
  listeners:
    - name: ai
      address: {socket_address: {address: 127.0.0.1, port_value: 8000}}
      per_connection_buffer_limit_bytes: 67108864 # JSON is buffered; a larger request gets 413, and a larger response 500
      filter_chains:
        - filters:
            - name: envoy.filters.network.http_connection_manager
              typed_config:
                "@type": type.googleapis.com/envoy.extensions.filters.network.http_connection_manager.v3.HttpConnectionManager
                stat_prefix: ai
                use_remote_address: true
                # Behind a load balancer or CDN, set this to the number of addresses that they append to
                # X-Forwarded-For. Clients must then have no other way to reach Envoy.
                xff_num_trusted_hops: 0
                # Envoy's own errors, such as an unreachable API, become JSON without usage, which costs nothing.
                local_reply_config:
                  mappers:
                    - filter: {status_code_filter: {comparison: {op: GE, value: {default_value: 500, runtime_key: openclaw.failed}}}}
                      body_format_override: {json_format: {error: {message: "%LOCAL_REPLY_BODY%"}}}
                route_config:
                  virtual_hosts:
                    - name: ai
                      domains: ["*"]
                      request_headers_to_add:
                        - header: {key: x-forwarded-host, value: "%REQ(:AUTHORITY)%"}
                          append_action: OVERWRITE_IF_EXISTS_OR_ADD
                      request_headers_to_remove: [accept-encoding] # the filters cannot read compressed responses
                      routes:
                        # The usage of a background response appears only when it is read, which is free.
                        - match:
                            prefix: /
                            dynamic_metadata:
                              - {filter: ai, path: [{key: background}], value: {bool_match: true}}
                          direct_response: {status: 400, body: {inline_string: "background responses cannot be counted\n"}}
                        # Reading or changing a stored response repeats its usage, so these two routes have no rate_limits.
                        - match:
                            prefix: /
                            headers:
                              - {name: ":method", string_match: {safe_regex: {regex: "GET|HEAD|DELETE"}}}
                          route: &api {cluster: api, timeout: 0s, idle_timeout: 3600s} # a response may take minutes
                        - match:
                            safe_regex: {regex: '/v1/(responses/resp_[\w=-]+/cancel|chat/completions/chatcmpl-[\w-]+)'}
                          route: *api
                        - match: {prefix: /}
                          route: *api
                          typed_per_filter_config: # Envoy ignores hits_addend in the rate_limits of a route
                            envoy.filters.http.ratelimit:
                              "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimitPerRoute
                              rate_limits:
                                - actions:
                                    - request_headers: {header_name: authorization, descriptor_key: api_key}
                                  hits_addend: {number: 0}
                                - actions:
                                    - request_headers: {header_name: authorization, descriptor_key: api_key}
                                  hits_addend: {format: "%DYNAMIC_METADATA(ai:tokens)%"}
                                  apply_on_stream_done: true
                http_filters:
                  # Finds background requests for the first route.
                  - name: background
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.json_to_metadata.v3.JsonToMetadata
                      request_rules:
                        allow_content_types_regex: {regex: "(?i).*json.*"}
                        allow_empty_content_type: true
                        rules:
                          - selectors: [{key: background}]
                            on_present: {metadata_namespace: ai, key: background}
                  - name: envoy.filters.http.ratelimit
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.ratelimit.v3.RateLimit
                      domain: ai
                      timeout: 0.05s # for a node up to 300 ms away, set 1s
                      failure_mode_deny: false # true rejects requests while no node responds
                      # OpenAI's SDK for JavaScript would sleep until the next day. Remove this for limits of up to a minute.
                      response_headers_to_add:
                        - header: {key: x-should-retry, value: "false"}
                      rate_limit_service:
                        transport_api_version: V3
                        grpc_service:
                          envoy_grpc: {cluster_name: openclaw_edge}
                          #token initial_metadata: [{key: authorization, value: "Bearer API_TOKEN"}]
                          # A node that is loading or stopping has counted nothing, so the call goes to another.
                          # Do not also retry after a reset or a timeout: the charge could count twice.
                          retry_policy:
                            retry_on: unavailable,connect-failure,refused-stream
                            num_retries: 2 # the nearest node can fail twice, because it has two priorities
                            retry_back_off: {base_interval: 0.005s, max_interval: 10s} # Envoy also limits each attempt to max_interval
                            retry_priority:
                              name: envoy.retry_priorities.previous_priorities
                              typed_config:
                                "@type": type.googleapis.com/envoy.extensions.retry.priority.previous_priorities.v3.PreviousPrioritiesConfig
                                update_frequency: 1
                  # The default cost, for streams that the client abandons or that were requested without
                  # stream_options.include_usage. This filter follows ratelimit, so denied requests are free.
                  - name: envoy.filters.http.set_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.set_metadata.v3.Config
                      metadata:
                        - {metadata_namespace: ai, value: {tokens: 1000}, allow_overwrite: true} # "background": false also writes to ai
                  - name: envoy.filters.http.json_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.json_to_metadata.v3.JsonToMetadata
                      response_rules:
                        allow_content_types_regex: {regex: "(?i)application/json *(;.*)?"} # also with a charset
                        rules:
                          - selectors: [{key: usage}, {key: total_tokens}]
                            on_present: {metadata_namespace: ai, key: tokens, type: NUMBER}
                            on_missing: {metadata_namespace: ai, key: tokens, value: 0} # such as an error response
                  - name: envoy.filters.http.sse_to_metadata
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.sse_to_metadata.v3.SseToMetadata
                      response_rules:
                        max_event_size: 10485760 # the last event of the Responses API repeats the whole output
                        content_parser:
                          name: envoy.content_parsers.json
                          typed_config:
                            "@type": type.googleapis.com/envoy.extensions.content_parsers.json.v3.JsonContentParser
                            rules:
                              - rule:
                                  selectors: [{key: usage}, {key: total_tokens}]
                                  on_present: {metadata_namespace: ai, key: tokens, type: NUMBER}
                              - rule: # the Responses API
                                  selectors: [{key: response}, {key: usage}, {key: total_tokens}]
                                  on_present: {metadata_namespace: ai, key: tokens, type: NUMBER}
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
      typed_extension_protocol_options:
        envoy.extensions.upstreams.http.v3.HttpProtocolOptions:
          "@type": type.googleapis.com/envoy.extensions.upstreams.http.v3.HttpProtocolOptions
          explicit_http_config:
            http2_protocol_options:
              connection_keepalive: {interval: 30s, timeout: 5s}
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
