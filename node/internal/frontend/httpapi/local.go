package httpapi

import (
	"net/http"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// This file tells programs on this machine from what only reaches the node through this machine:
// the clients of a proxy, and web pages in a browser.

const (
	votePattern    = "/v1/ratings/{subject}"
	observePattern = "/v1/observe/{limit}/{key}"
)

// isLocal reports whether a request may use a loopback node that has no API token.
func (s *API) isLocal(r *http.Request) bool {
	if !netset.IsLoopback(s.Address) || !netset.IsLoopback(r.Host) {
		return false
	}
	isRead := r.Method == http.MethodGet || r.Method == http.MethodHead // a page cannot see the response
	if !isRead && isCrossOrigin(r) {
		return false
	}
	for name := range r.Header {
		if isForwardingHeader(name) && !s.describesVisitor(r, name) {
			return false
		}
	}
	return true
}

// isForwardingHeader reports whether proxies add a header to the requests that they pass on.
func isForwardingHeader(name string) bool {
	switch name {
	case "Forwarded", "Via", "X-Real-Ip", "X-Client-Ip", "True-Client-Ip", "X-Envoy-External-Address":
		return true
	}
	return strings.HasPrefix(name, "X-Forwarded-")
}

// describesVisitor reports whether a forwarding header is a parameter of the request, with which an
// application names its own visitor: in a vote, and in the report of a response that is written
// like a check.
func (s *API) describesVisitor(r *http.Request, name string) bool {
	if r.Method != http.MethodPost {
		return false
	}
	switch at, rest := s.find(r.URL.Path); at.pattern {
	case votePattern:
		return name == "X-Forwarded-For"
	case observePattern:
		namesKey := strings.Contains(rest, "/") || strings.Contains(r.URL.RawQuery, "&") || r.Header[requestHeader] != nil
		return !namesKey && strings.HasPrefix(r.URL.RawQuery, "status=")
	}
	return false
}

// isCrossOrigin reports whether a browser has sent a request for a page of another origin. It
// follows http.CrossOriginProtection, which cannot judge a check, because it accepts every GET.
func isCrossOrigin(r *http.Request) bool {
	if site := r.Header["Sec-Fetch-Site"]; len(site) > 0 {
		return site[0] != "same-origin" && site[0] != "none"
	}
	origin := r.Header["Origin"]
	if len(origin) == 0 {
		return false
	}
	_, host, _ := strings.Cut(origin[0], "://")
	return host != r.Host
}

var errWebPage = &api.Refusal{Status: http.StatusForbidden, Code: api.CodeInvalidToken,
	Detail: "a web page of another origin cannot spend tokens; call the node from your server without the browser's Origin and Sec-Fetch-Site headers, " +
		"or send the API token; a proxy's check needs X-Forwarded-For"}

// rejectWebPage rejects a take or a check that a page of another origin makes a browser send
// without a token.
func (s *API) rejectWebPage(at *route, r *http.Request) error {
	var isForeign bool
	if at.pattern == checkPattern {
		isForeign = r.Header["X-Forwarded-For"] == nil && isCrossOrigin(r) && !isFromProxy(r)
	} else {
		// With DNS rebinding, the page's own name leads to this node.
		isRebound := r.Header["Origin"] != nil && netset.IsLoopback(s.Address) && !netset.IsLoopback(r.Host)
		isForeign = isRebound || isCrossOrigin(r)
	}
	if isForeign && s.Gate.Credential(authorizationOf(r)) == "none" {
		return errWebPage
	}
	return nil
}

// isFromProxy reports whether a check has something that a page of another origin cannot make a
// browser send, because the node allows no CORS preflight. Its Origin is then a visitor's.
func isFromProxy(r *http.Request) bool {
	for name := range r.Header {
		if strings.HasPrefix(name, "X-") || name == "Authorization" || isForwardingHeader(name) {
			return true
		}
	}
	return r.Close // as nginx does by default
}
