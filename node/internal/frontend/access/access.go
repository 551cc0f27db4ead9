// Package access decides who may call what, by tokens and by where a node listens. HTTP and gRPC ask it.
package access

import (
	"log/slog"
	"net/http"

	"golang.org/x/time/rate"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/tokenuse"
)

// Who is who may call a route. Each route says it in one word, and Gate.Ask decides.
// Whoever may use one of them may use those above it, too.
type Who uint8

const (
	Always     Who = iota // whoever reaches the port
	Open                  // the same; with api.require_token, who has the API's token
	Reads                 // the same as the next one, and who has the token for reading
	Authorized            // who has the API's token; if there is none, this machine, on a node that listens to it alone
	Operator              // who has the operator's token
)

// Gate knows the tokens. Nothing of it changes but said and Uses.
type Gate struct {
	Free        Who      // all up to here need none: a take costs one comparison
	clients     tokenSet // api.token_env; nil: no such setting
	readers     tokenSet // api.read_token_env, for Reads alone
	operators   tokenSet // DATA_DIR/operator.token, admin.token_env; nil: neither
	clientsIn   string   // where these tokens are, for people
	readersIn   string
	operatorsIn string

	Uses tokenuse.Tracker

	log  *slog.Logger
	said rate.Sometimes // logs a refusal
}

// Accepts reports whether an Authorization header is enough for who, wherever the request comes from.
// It counts the request for the token that it needed.
func (g *Gate) Accepts(who Who, authorization string) bool {
	if authorization == "" {
		return who <= g.Free
	}
	token := bearer(authorization)
	return who <= g.Free || who < Operator && g.clients.accepts(token) || g.operators.accepts(token) || who == Reads && g.readers.accepts(token)
}

// IsAPIToken reports whether an Authorization header has the API token. It costs nothing on a node
// without one.
func (g *Gate) IsAPIToken(authorization string) bool {
	if g.clients == nil || authorization == "" {
		return false
	}
	if g.Free < Open { // Accepts has counted the request
		return g.clients.find(bearer(authorization)) != nil
	}
	return g.clients.accepts(bearer(authorization))
}

// admit returns nil, or the refusal. here: the node listens on loopback only, and nothing shows that
// the request comes from elsewhere. The peer's address cannot: behind a proxy on this machine,
// every client comes from loopback.
func (g *Gate) admit(who Who, here bool, authorization string) *api.Refusal {
	switch {
	case g.Accepts(who, authorization):
		return nil
	case who == Operator && g.operators == nil:
		return &api.Refusal{Status: http.StatusForbidden, Code: api.CodeInvalidToken,
			Detail: "this endpoint requires the operator token, but the node has none; give the node a writable data directory, or set admin.token_env in its config"}
	case who == Operator:
		return &api.Refusal{Status: http.StatusUnauthorized, Code: api.CodeInvalidToken,
			Detail: "operator authentication required: send Authorization: Bearer TOKEN, using the token in " + g.operatorsIn}
	case who == Reads && g.readers != nil:
		return &api.Refusal{Status: http.StatusUnauthorized, Code: api.CodeInvalidToken,
			Detail: "authentication required: send Authorization: Bearer TOKEN, using the token in the node's environment variable " + g.readersIn}
	case g.clients != nil:
		return &api.Refusal{Status: http.StatusUnauthorized, Code: api.CodeInvalidToken,
			Detail: "authentication required: send Authorization: Bearer TOKEN, using the token in the node's environment variable " + g.clientsIn}
	case !here:
		return &api.Refusal{Status: http.StatusForbidden, Code: api.CodeInvalidToken,
			Detail: "authentication is required because the node listens on a non-loopback address or the request is not from a local client (it has X-Forwarded-For, or another host or origin), but no API token is configured; " +
				"add api: {token_env: OPENCLAW_API_TOKEN} to the node's config, restart the node with that variable set to a token (generate one with `openssl rand -hex 32`), " +
				"and send Authorization: Bearer TOKEN"}
	}
	return nil
}

// Ask is admit, and says in the log that somebody was refused: once a minute at most.
func (g *Gate) Ask(who Who, here bool, authorization, peer string) *api.Refusal {
	no := g.admit(who, here, authorization)
	if no == nil {
		return nil
	}
	g.said.Do(func() {
		g.log.Warn("rejected a request with a missing or invalid authentication token (logged at most once a minute)", "peer", peer, "status", no.Status, "detail", no.Detail)
	})
	return no
}

// Credential returns the kind of token in an Authorization header: operator, api or read, or none if it has no valid token.
// That is a use of the token, because a request without one may be treated differently.
func (g *Gate) Credential(authorization string) string {
	kind, t := g.identify(authorization)
	if t != nil {
		t.usage.Touch()
	}
	return kind
}

// UsageOf returns the record of the token in an Authorization header, or nil. It is for connections
// that authenticate once, and must count their later requests.
func (g *Gate) UsageOf(authorization string) *tokenuse.Usage {
	if _, t := g.identify(authorization); t != nil {
		return t.usage
	}
	return nil
}

func (g *Gate) identify(authorization string) (kind string, _ *validToken) {
	token := bearer(authorization)
	if t := g.operators.find(token); t != nil {
		return "operator", t
	}
	if t := g.clients.find(token); t != nil {
		return "api", t
	}
	if t := g.readers.find(token); t != nil {
		return "read", t
	}
	return "none", nil
}

// Whom says who may use what. here: the node listens on loopback only.
func (g *Gate) Whom(who Who, here bool) string {
	switch {
	case who <= g.Free:
		return "no authentication"
	case who == Operator && g.operators == nil:
		return "disabled (no data directory or admin.token_env)"
	case who == Operator:
		return "the token in " + g.operatorsIn
	case g.clients != nil:
		return "the token in " + g.clientsIn
	case here:
		return "local clients only"
	}
	return "operator token only (api.token_env is not set)"
}
