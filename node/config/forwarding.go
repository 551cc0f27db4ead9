package config

import (
	"net/textproto"

	"github.com/openclaw/edge/crdt"
)

const notForwarded = "describes the client's connection or body, so proxies do not forward it to a check; use another header, unless only middleware applies this limit"

// unforwarded explains, for each header that a shipped proxy file cannot pass to a check, what to
// do instead. The tests of those files compare it with the real proxies.
var unforwarded = map[string]string{
	"Upgrade":             "is not forwarded to a check by Traefik; to match WebSocket handshakes behind any proxy, use `header: Sec-WebSocket-Key`",
	"Connection":          notForwarded,
	"Content-Length":      notForwarded,
	"Expect":              notForwarded,
	"Keep-Alive":          notForwarded,
	"Proxy-Connection":    notForwarded,
	"Te":                  notForwarded,
	"Trailer":             notForwarded,
	"Transfer-Encoding":   notForwarded,
	"Proxy-Authorization": "is not forwarded to a check by Caddy; behind Caddy, use another header",
}

// forwardedHeader warns if a proxy check may lack a header that the client has sent.
func (r *reader) forwardedHeader(pos position, name, path string) {
	if advice, ok := unforwarded[textproto.CanonicalMIMEHeaderKey(name)]; ok {
		r.warn(pos, "%s: the header %s %s", path, textproto.CanonicalMIMEHeaderKey(name), advice)
	}
}

// forwardedConditions is forwardedHeader for the headers of when or unless. pos is called only if
// there are any.
func (r *reader) forwardedConditions(pos func() position, conditions []crdt.Condition, path string) {
	for _, c := range conditions {
		for _, h := range c.Headers {
			r.forwardedHeader(pos(), h.Name, path)
		}
	}
}
