package node

import (
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/middleware"
	"net/netip"

	"net/http"
)

// Middleware returns HTTP middleware that limits requests like the middleware of node/client, with
// the same keys, headers and responses, but decides them in this process. It panics if cfg is
// invalid, so that the mistake shows when the server is set up.
func (n *Node) Middleware(cfg middleware.Config) func(next http.Handler) http.Handler {
	return n.core().Middleware(cfg)
}

// DecideRequest decides a request as Middleware does, for any framework. limit replaces cfg.Limit,
// and [middleware.Decision.Refund] replaces cfg.Count. OnFailure defaults to FailClosed. If cfg is
// invalid, the request is rejected with 500. Pass the status of the response to
// [middleware.Decision.Observe].
func (n *Node) DecideRequest(r *http.Request, limit string, cfg middleware.Config) *middleware.Decision {
	return n.core().DecideRequest(r, limit, cfg)
}

// Admit is a cheaper DecideRequest, for a server that finds the client's address itself. A valid
// client replaces cfg.TrustedProxies and the node's trusted_proxies. Admit adds the rate limit
// headers to header, which is the response's, and leaves Decision.Headers nil. The result cannot be
// refunded, and cfg.Count is ignored.
func (n *Node) Admit(header http.Header, r *http.Request, client netip.Addr, cfg middleware.Config) middleware.Decision {
	return n.core().Admit(header, r, client, cfg)
}

// WithCountedPath is for a server that rewrites r.URL. It returns a copy of r for which count_when
// sees path, which is percent-encoded, instead of the rewritten path, so that no client is banned
// for a path that it has not requested. count_when still sees r.RequestURI too.
func WithCountedPath(r *http.Request, path string) *http.Request {
	return forwarded.WithCountedPath(r, path)
}
