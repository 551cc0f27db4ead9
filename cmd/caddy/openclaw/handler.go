package openclaw

import (
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"net/url"
	"regexp"
	"strings"
	"sync"

	"github.com/caddyserver/caddy/v2"
	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/middleware"
)

func init() { caddy.RegisterModule(Handler{}) }

// Handler counts requests against a limit or group, and reports the statuses of their responses for
// count_when.
type Handler struct {
	Limit      string `json:"limit"`
	Key        string `json:"key,omitempty"`         // with placeholders; "": the keys that the limits configure
	FailClosed bool   `json:"fail_closed,omitempty"` // a request that cannot be decided gets 503, instead of being allowed
	Errors     bool   `json:"errors,omitempty"`      // rejections are errors, for handle_errors

	app      *App
	prefixes []string // those that earlier handlers strip from the path; set by App.surveyRoutes
	cfg      middleware.Config
	mark     string // the request variable which says that a handler with this limit and key has decided the request
}

// CaddyModule implements caddy.Module.
func (Handler) CaddyModule() caddy.ModuleInfo {
	return caddy.ModuleInfo{ID: "http.handlers.openclaw_limit", New: func() caddy.Module { return new(Handler) }}
}

// requestValue matches the placeholder of a header, a cookie or a query parameter.
var requestValue = regexp.MustCompile(`\{http\.request\.(header|cookie|uri\.query)\.([^{}]+)\}`)

// Provision implements caddy.Provisioner.
func (h *Handler) Provision(ctx caddy.Context) error {
	loaded, err := ctx.App(appName)
	if err != nil {
		return err
	}
	if h.Key != "" && !strings.Contains(h.Key, "{http.") {
		return fmt.Errorf("the key %q has no placeholder for the request, so all clients would share one bucket; check its spelling, or omit it to use the limit's own key", h.Key)
	}
	for _, found := range requestValue.FindAllStringSubmatch(h.Key, -1) {
		if config.IsCredentialName(found[2]) {
			return fmt.Errorf("the key %q appears to contain a credential, and bucket keys are replicated, stored and displayed; omit it, and give the limit "+
				"the key {%s: %s, hash: true}, or hash: false to keep the values in clear text", h.Key, strings.TrimPrefix(found[1], "uri."), found[2])
		}
	}
	app := loaded.(*App)
	h.mark = "openclaw_limit " + h.Limit + " " + h.Key
	h.app = app
	h.cfg = middleware.Config{Limit: h.Limit, ConfiguredKeys: h.Key == "", OnFailure: middleware.FailOpenOnOutage}
	if h.FailClosed {
		h.cfg.OnFailure = middleware.FailClosed
	}
	if h.Key != "" {
		h.cfg.Key = h.keyFunc()
	}
	return app.checkLimit(h.Limit)
}

// keyFunc returns a function that expands the key. Only a request shows whether a placeholder is
// unknown, because any handler can define one.
func (h *Handler) keyFunc() func(*http.Request) string {
	var logged sync.Once
	return func(r *http.Request) string {
		key, err := replacerOf(r).ReplaceOrErr(h.Key, false, true)
		if err == nil {
			return key
		}
		logged.Do(func() {
			h.app.log.Warn("an unknown placeholder in a key is empty, so clients share a bucket or get 400; check its spelling and the order of the directives",
				"limit", h.Limit, "key", h.Key, "err", err)
		})
		return replacerOf(r).ReplaceAll(h.Key, "")
	}
}

// ServeHTTP implements caddyhttp.MiddlewareHandler.
func (h *Handler) ServeHTTP(w http.ResponseWriter, r *http.Request, next caddyhttp.Handler) error {
	if isInternal(r) || caddyhttp.GetVar(r.Context(), h.mark) != nil {
		return next.ServeHTTP(w, r)
	}
	caddyhttp.SetVar(r.Context(), h.mark, true)
	h.app.surveyRoutes()
	n := h.app.host.await(r.Context())
	if n == nil {
		return caddyhttp.Error(http.StatusServiceUnavailable, errors.New("the rate limiter has not started"))
	}
	header := w.Header()
	useNodeNames(header)
	d := n.Admit(header, h.asSent(r), clientOf(r), h.cfg)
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

// isInternal reports whether r is a template's httpInclude. A client can send the header too, but
// its request has a connection.
func isInternal(r *http.Request) bool {
	return r.Header["Caddy-Templates-Include"] != nil && r.Context().Value(http.LocalAddrContextKey) == nil && r.RequestURI == ""
}

func replacerOf(r *http.Request) *caddy.Replacer {
	return r.Context().Value(caddy.ReplacerCtxKey).(*caddy.Replacer)
}

// asSent returns r with the method and target that the client sent. Its URL stays rewritten, so the
// node treats a rewrite like a mounted router: `when` matches either path, and `unless` only the
// client's. count_when sees no rewrite but a stripped prefix.
func (h *Handler) asSent(r *http.Request) *http.Request {
	original, ok := r.Context().Value(caddyhttp.OriginalRequestCtxKey).(http.Request)
	if !ok || original.Method == r.Method && original.RequestURI == r.RequestURI {
		return r
	}
	sent := *r
	sent.Method, sent.RequestURI = original.Method, original.RequestURI
	return node.WithCountedPath(&sent, h.withoutPrefix(original.URL.Path, r))
}

// withoutPrefix returns the path that the client sent, percent-encoded and without the prefixes
// that Caddy has stripped from r.
func (h *Handler) withoutPrefix(path string, r *http.Request) string {
	if len(r.URL.Path) > 1 && r.URL.Path[0] == '/' && strings.HasSuffix(path, r.URL.Path) {
		return r.URL.EscapedPath()
	}
	// Another rewrite has replaced the path, as try_files does inside handle_path.
	path = caddyhttp.CleanPath(path, true)
	for _, prefix := range h.prefixes {
		prefix = rooted(replacerOf(r).ReplaceAll(prefix, ""))
		if len(path) >= len(prefix) && strings.EqualFold(path[:len(prefix)], prefix) {
			path = rooted(path[len(prefix):])
		}
	}
	return (&url.URL{Path: rooted(path)}).EscapedPath()
}

func rooted(path string) string { return "/" + strings.TrimPrefix(path, "/") }

// clientOf returns Caddy's client_ip, which follows its trusted_proxies. A client on a Unix socket
// has none, and counts as 127.0.0.1.
func clientOf(r *http.Request) netip.Addr {
	text, _ := caddyhttp.GetVar(r.Context(), caddyhttp.ClientIPVarKey).(string)
	client, err := netip.ParseAddr(text)
	if err != nil {
		return netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	return client
}
