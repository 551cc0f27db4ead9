package openclaw

import (
	"errors"
	"net/http"

	"github.com/caddyserver/caddy/v2/modules/caddyhttp"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/middleware"
)

// The node spells its headers as their specification does, such as RateLimit. Caddy's header
// directive, matchers and placeholders find only canonical names, such as Ratelimit.

type spelling struct{ node, canonical string }

func spellingOf(name string) spelling { return spelling{name, http.CanonicalHeaderKey(name)} }

var (
	reasonHeader = spellingOf(api.HeaderReason)
	headerNames  = []spelling{
		spellingOf(api.HeaderPolicy), spellingOf(api.HeaderRateLimit), spellingOf(api.HeaderWarning), spellingOf(api.HeaderWarnedAt), reasonHeader,
		spellingOf(api.HeaderLegacyLimit), spellingOf(api.HeaderLegacyRemaining), spellingOf(api.HeaderLegacyReset),
	}
)

// useNodeNames lets the node find the headers of an earlier handler, which it merges with its own.
func useNodeNames(h http.Header) {
	for _, name := range headerNames {
		rename(h, name.canonical, name.node)
	}
}

func useCanonicalNames(h http.Header) {
	for _, name := range headerNames {
		rename(h, name.node, name.canonical)
	}
}

func rename(h http.Header, from, to string) {
	if values, ok := h[from]; ok {
		delete(h, from)
		h[to] = values
	}
}

// canonicalWriter is for api.Problem.Write, which sets a header with the node's spelling.
type canonicalWriter struct{ http.ResponseWriter }

func (w canonicalWriter) WriteHeader(status int) {
	useCanonicalNames(w.Header())
	w.ResponseWriter.WriteHeader(status)
}

// statusObserver reports the status of a response as soon as it is known, so that a long response
// does not delay a ban.
type statusObserver struct {
	caddyhttp.ResponseWriterWrapper
	decision middleware.Decision
	observed bool
}

// observe reports the first status. The denial of a later handler does not count, so that bans
// cannot feed each other.
func (w *statusObserver) observe(status int) {
	if !w.observed && w.Header()[reasonHeader.canonical] == nil {
		w.decision.Observe(status)
	}
	w.observed = true
}

func (w *statusObserver) WriteHeader(status int) {
	if status >= http.StatusOK || status == http.StatusSwitchingProtocols {
		w.observe(status)
	}
	w.ResponseWriter.WriteHeader(status)
}

func (w *statusObserver) Write(b []byte) (int, error) {
	w.observe(http.StatusOK)
	return w.ResponseWriter.Write(b)
}

// statusOf returns the status that Caddy sends if handlers return err without a response, as
// basic_auth and file_server do.
func statusOf(err error) int {
	if err == nil {
		return http.StatusOK
	}
	if failure, ok := errors.AsType[caddyhttp.HandlerError](err); ok && failure.StatusCode != 0 {
		return failure.StatusCode
	}
	return http.StatusInternalServerError
}
