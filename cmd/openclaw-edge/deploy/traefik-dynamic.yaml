# Rate limiting for an API behind Traefik, using OpenClaw Edge. Set the addresses of the
# node and the API, and the limit name. Then load this file as dynamic configuration:
#   traefik --entrypoints.web.address=:8000 --providers.file.filename=traefik-dynamic.yaml
# Do not name it traefik.yaml: Traefik would read it as static configuration and fail to
# start.
# Documentation: cmd/openclaw-edge/docs/integrations/proxies/traefik.md
#
# Behind a load balancer or CDN, list its networks in this flag and in the node's trusted_proxies:
#   --entrypoints.web.forwardedHeaders.trustedIPs=192.0.2.0/24
#
# Requests are limited by client address (the limit per-ip). That check comes before
# authentication, so wrong passwords count. To authenticate users, remove every "#user" marker.
# They then authenticate with basicAuth. Any other method must set X-User-Id.
# To also limit each user, remove every "#peruser" marker as well. That adds a second check
# (the limit per-user) after authentication.
# To also admit requests without credentials, remove every "#anon" marker as well.
# Never key a limit by a user name that the client supplies: a client could invent
# names, or use up the limits of other users.
#
# A denied request gets the node's response: 429 with RateLimit, RateLimit-Policy and
# Retry-After. A request without its key gets 400 with an explanation. For allowed
# requests, Traefik sends the RateLimit headers to the API, which may return them.
#
# If the node does not respond, forwardAuth returns 500 (fail closed): immediately if the
# node is down, or after 30 s if it hangs. Neither is configurable, so run a node next to
# each Traefik instance. Strict limits need no change to this file.
#
# If the node has api.require_token, remove every "#token" marker and replace API_TOKEN.
#
# If the node uses TLS, remove every "#tls" marker and copy its CA to /etc/ssl/openclaw-ca.pem.
# The address must be one that the node's certificate names, such as the host given to `openclaw-edge init`.
#
# To write an access log for `openclaw-edge observe`, remove every "#log" marker and add these flags.
# The last one keeps other routers out of the log. Repeat it for each entry point.
#   --accesslog.filepath=/var/log/traefik/openclaw-site.log --accesslog.format=json
#   --accesslog.fields.headers.names.X-Forwarded-For=keep --accesslog.fields.headers.names.User-Agent=keep
#   --accesslog.fields.headers.names.Referer=keep --accesslog.fields.headers.names.Accept-Language=keep
#   --accesslog.fields.headers.names.Sec-Fetch-Site=keep --accesslog.fields.headers.names.Authorization=redact
#   --entrypoints.web.observability.accesslogs=false
#
# CORS preflight requests are neither authenticated nor counted. To let cross-origin pages
# read a 429 and the rate limit headers, remove every "#cors" marker and set the allowed origin.

http:
  # WARNING: these routers yield to all others, so that they take no requests from your sites.
  # To limit a router of your own, make openclaw its first middleware.
  routers:
    api:
      rule: PathPrefix(`/`)
      priority: 1
      middlewares: [openclaw]
      service: api
      #log observability: {accessLogs: true}
    #anon anonymous:
    #anon   rule: PathPrefix(`/`) && !HeaderRegexp(`Authorization`, `.`)
    #anon   priority: 2
    #anon   middlewares: [openclaw-anonymous]
    #anon   service: api
    #anon   #log observability: {accessLogs: true}
    preflight:
      rule: Method(`OPTIONS`) && HeaderRegexp(`Access-Control-Request-Method`, `.`)
      priority: 3
      middlewares: [openclaw-clean]
      service: api
      #log observability: {accessLogs: true}

  middlewares:
    openclaw:
      chain:
        middlewares:
          - openclaw-prepare
          - openclaw-check
          #user - openclaw-login
          #peruser - openclaw-check-user
          #token - openclaw-remove-token
    #anon openclaw-anonymous:
    #anon   chain:
    #anon     middlewares:
    #anon       - openclaw-prepare
    #anon       - openclaw-check
    #anon       #peruser - openclaw-check-user
    #anon       #token - openclaw-remove-token
    openclaw-prepare:
      chain:
        middlewares:
          - openclaw-clean
          #cors - openclaw-cors
          #token - openclaw-add-token
    # Removes the client's identity and forwarding headers, for the node and the API.
    # A trusted load balancer may pass on a forged X-Forwarded-Host, so both rely on Host instead.
    openclaw-clean:
      headers:
        customRequestHeaders:
          X-User-Id: ""
          X-RateLimit-Timeout: ""
          X-Forwarded-Host: ""
          X-Forwarded-Method: ""
          X-Forwarded-Uri: ""
          X-Original-Host: ""
          X-Original-Method: ""
          X-Original-URI: ""
    # Traefik cannot copy a header, so the client's Authorization stays, and the API token gets
    # a header of its own. Every chain that adds it must remove it, or the API receives it.
    #token openclaw-add-token:
    #token   headers:
    #token     customRequestHeaders:
    #token       X-RateLimit-Authorization: Bearer API_TOKEN
    #token       X-Client-Authorization: ""
    #token openclaw-remove-token:
    #token   headers:
    #token     customRequestHeaders:
    #token       X-RateLimit-Authorization: ""
    # WARNING: Traefik cannot append to a header, and sets these on allowed responses too.
    # So list all of your API's origins, and the headers that it exposes.
    #cors openclaw-cors:
    #cors   headers:
    #cors     accessControlAllowOriginList: [https://app.example]
    #cors     accessControlAllowCredentials: true
    #cors     accessControlExposeHeaders: [RateLimit, RateLimit-Policy, Retry-After, X-RateLimit-Reason, X-RateLimit-Warning, X-RateLimit-Warned-At, X-RateLimit-Blocked, X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset]
    #user openclaw-login:
    #user   basicAuth:
    #user     usersFile: accounts       # NAME:HASH lines from `htpasswd -nB NAME`
    #user     headerField: X-User-Id    # keep this capitalization: Traefik uses the name verbatim
    openclaw-check:
      forwardAuth:
        <<: # the default, which an address below overrides
          address: http://127.0.0.1:8080/v1/check/per-ip
        #tls address: https://127.0.0.1:8080/v1/check/per-ip
        #tls tls: {ca: /etc/ssl/openclaw-ca.pem}
        # Traefik overwrites X-Forwarded-For with the client address, so the header can be
        # trusted here. Traefik must be in the node's trusted_proxies, which includes
        # 127.0.0.1 by default.
        trustForwardHeader: true
        authResponseHeaders: &headers [RateLimit, RateLimit-Policy, X-RateLimit-Warning, X-RateLimit-Warned-At, X-RateLimit-Blocked, X-RateLimit-Reason,
          X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset] # with legacy_headers
    #peruser openclaw-check-user:
    #peruser   forwardAuth:
    #peruser     <<:
    #peruser       address: http://127.0.0.1:8080/v1/check/per-user
    #peruser     #tls address: https://127.0.0.1:8080/v1/check/per-user
    #peruser     #tls tls: {ca: /etc/ssl/openclaw-ca.pem}
    #peruser     trustForwardHeader: true
    #peruser     authResponseHeaders: *headers

  services:
    api:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:3000
