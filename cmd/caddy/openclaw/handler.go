package openclaw

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"strings"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/openclaw/edge/node/middleware"
)

func init() { caddy.RegisterModule(Handler{}) }

// Handler counts requests against a limit or group, and reports the statuses of their responses for count_when.
type Handler struct {
	Limit      string `json:"limit"`
	Key        string `json:"key,omitempty"`         // with placeholders; "": the keys that the limits configure
	FailClosed bool   `json:"fail_closed,omitempty"` // a request that cannot be decided gets 503, instead of being allowed
	Errors     bool   `json:"errors,omitempty"`      // rejections are errors, for handle_errors

	host *host
	cfg  middleware.Config
	mark string // the request variable which says that a handler with this limit and key has decided the request
}

// CaddyModule implements caddy.Module.
func (Handler) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.openclaw_limit", New: func() caddy.Module { return new(Handler) }}
}

// Provision implements caddy.Provisioner.
func (h *Handler) Provision(ctx caddy.Context) error {
	loaded, err := ctx.App(appName)
	if err != nil {
		return err
	}
	if h.Key != "" && !strings.Contains(h.Key, "{http.") {
		return fmt.Errorf("the key %q has no placeholder for the request, so all clients would share one bucket; omit it to use the limit's own key", h.Key)
	}
	app := loaded.(*App)
	h.mark = "openclaw_limit " + h.Limit + " " + h.Key
	h.host = app.host
	h.cfg = middleware.Config{Limit: h.Limit, ConfiguredKeys: h.Key == "", OnFailure: middleware.FailOpenOnOutage}
	if h.FailClosed {
		h.cfg.OnFailure = middleware.FailClosed
	}
	if h.Key != "" {
		h.cfg.Key = func(r *http.Request) string { return replacerOf(r).ReplaceAll(h.Key, "") }
	}
	return app.checkLimit(h.Limit)
}

// ServeHTTP implements caddyhttp.MiddlewareHandler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if isInternal(r) || caddyhttp.GetVar(r.Context(), h.mark) != nil {
		return next.ServeHTTP(w, r)
	}
	caddyhttp.SetVar(r.Context(), h.mark, true)
	n := h.host.await(r.Context())
	if n == nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, errors.New("the rate limiter has not started"))
	}
	header := w.Header()
	useNodeNames(header)
	d := n.Admit(header, asSent(r), clientOf(r), h.cfg)
	useCanonicalNames(header)
	switch {
	case d.Allowed:
		observer := &statusObserver{ResponseWriterWrapper: caddyhttp.ResponseWriterWrapper{ResponseWriter: w}, decision: d}
		err := next.ServeHTTP(observer, r)
		observer.observe(statusOf(err))
		return err
	case h.Errors:
		return caddyhttp.Error(d.Problem.Status, errors.New(d.Problem.Detail))
	}
	d.Problem.Write(canonicalWriter{w})
	return nil
}

// isInternal reports whether r is a template's httpInclude. A client can send the header too, but its request has a connection.
func isInternal(r *http.Request) bool {
	return r.Header["Caddy-Templates-Include"] != nil && r.Context().Value(http.LocalAddrContextKey) == nil && r.RequestURI == ""
}

func replacerOf(r *http.Request) *caddy.Replacer {
	return r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
}

// asSent returns r with the method and target that the client sent. Its URL stays rewritten, so the node treats a rewrite like a mounted router:
// `when` matches either path, and `unless` only the client's.
func asSent(r *http.Request) *http.Request {
	original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request)
	if !ok || original.Method == r.Method && original.RequestURI == r.RequestURI {
		return r
	}
	sent := *r
	sent.Method, sent.RequestURI = original.Method, original.RequestURI
	return &sent
}

// clientOf returns Caddy's client_ip, which follows its trusted_proxies. A client on a Unix socket has none, and counts as 127.0.0.1.
func clientOf(r *http.Request) netip.Addr {
	text, _ := caddyhttp.GetVar(r.Context(), caddyhttp.ClientIPVarKey).(string)
	client, err := netip.ParseAddr(text)
	if err != nil {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return client
}
