# An API behind Traefik, limited by OpenClaw Edge: a file of Traefik's dynamic configuration, for
#   traefik --entrypoints.web.address=:8000 --providers.file.filename=traefik-dynamic.yaml
# Change the two addresses, and the limit.
#
# Here it is per-ip, whose key is the client's address: a client cannot choose it. The lines with #user
# change that to one limit for each user who has logged in. To switch them on, delete each #user and
# write per-user for per-ip.
#
# They log in by basicAuth. Another login has to set X-User-Id in its place. Never count by a header that
# the client writes: it invents names, and empties the buckets of others.
#
# A refusal is the node's own answer: 429 with RateLimit, RateLimit-Policy and Retry-After, or 400
# with what is missing. On allowed requests Traefik has no way to give the node's fields to the
# client; the API gets them, and may pass them on.
#
# When the node does not answer, forwardAuth refuses every request with 500 (fail closed): at once if
# nothing listens there, after 30 s if the node hangs. Traefik has no switch for either. So run a node
# beside each Traefik: it needs no other to answer.
#
# Browsers first ask whether a page of another site may call the API (a preflight). That is not counted, and needs no login.
# For such pages to see a refusal, too, delete each #cors, and write their site.
#
# Do not call this file traefik.yaml: Traefik would take it for its own settings, and not start.
# All of this was tried with Traefik 3.7.

http:
  routers:
    api:
      rule: PathPrefix(`/`)
      middlewares: [openclaw]
      service: api
    preflight:
      rule: Method(`OPTIONS`) && HeaderRegexp(`Access-Control-Request-Method`, `.`)
      service: api

  middlewares:
    openclaw:
      chain:
        # The node refuses two proxies' headers that differ: what a client says in those that
        # Traefik does not set is taken away.
        middlewares:
          - openclaw-clean
          #user - openclaw-login
          - openclaw-check
    openclaw-clean:
      headers:
        customRequestHeaders:
          X-Original-URI: ""
          X-Original-Method: ""
          X-User-Id: ""
        #cors accessControlAllowOriginList: [https://app.example]
        #cors accessControlAllowCredentials: true
        #cors accessControlExposeHeaders: [RateLimit, RateLimit-Policy, Retry-After, X-RateLimit-Reason]
    #user openclaw-login:
    #user   basicAuth:
    #user     usersFile: accounts       # NAME:HASH, as `htpasswd -nB NAME` prints it
    #user     headerField: X-User-Id    # spelt like this: Traefik writes it as it stands here
    openclaw-check:
      forwardAuth:
        address: http://127.0.0.1:8080/v1/check/per-ip
        # Traefik writes the address that it was called from into X-Forwarded-For, in the place of
        # what the client wrote. The node has to trust Traefik, as it does 127.0.0.1 by default.
        # Behind another proxy, name that one in the entry point's forwardedHeaders.trustedIPs, and among the
        # node's trusted_proxies. The entry point has removed what others wrote, so the rest can be trusted here.
        trustForwardHeader: true
        authResponseHeaders: [RateLimit, RateLimit-Policy, X-RateLimit-Warning, X-RateLimit-Warned-At, X-RateLimit-Blocked, X-RateLimit-Reason,
          X-RateLimit-Limit, X-RateLimit-Remaining, X-RateLimit-Reset] # with legacy_headers

  services:
    api:
      loadBalancer:
        servers:
          - url: http://127.0.0.1:3000
