package httpapi

import (
	"cmp"
	"net/http"
	"net/netip"
	"net/textproto"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/frontend/access"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/forwarded"
)

// check is GET and POST /v1/check/{limit}, which proxies ask before they pass a request on: nginx
// by auth_request, Traefik by forwardAuth, Caddy by forward_auth (cmd/openclaw-edge/deploy). It
// takes from the bucket of the key that the limit's config says to look for in the request, or from
// those of all limits of a group whose conditions match. The answer is a take's without its body: 200 or 429. (A block and a cost
// above the capacity get 429 as well, without Retry-After: proxies turn every other refusal into a fault of theirs.)
//
// A request without such a key is refused with 400, as a take without one is: one bucket for
// all that send none would let them throttle each other, and no bucket would be a way around. A limit in shadow mode is skipped instead.
// The request's body is not read: a proxy need not send it.
func (s *API) check(w http.ResponseWriter, r *http.Request, rest string) (int, error) {
	limit, err := pathText(r, rest)
	if err != nil || limit == "" || strings.Contains(limit, "/") {
		return 0, api.Refuse("the path must be /v1/check/LIMIT, without a key; the key is read from the request according to the limit's key setting")
	}
	c := calls.Get().(*call)
	defer calls.Put(c)
	c.req = decision.Request{Name: limit, Missing: decision.MissingIsZero, Deadline: s.deadlineOf(r)}
	checked, hasToken := s.checked(r)
	c.source.Bind(&c.req, checked, s.trust(), true)
	if r.URL.RawQuery != "" {
		if err := s.parseCheck(r, &c.req); err != nil {
			return 0, err
		}
	}
	if err := s.decisions.Do(&c.req, &c.res); err != nil {
		return 0, err
	}
	s.detectProxy(c)
	if !c.res.Allowed && !hasToken {
		s.noteUntrusted(r, c.res.Asks())
	}
	opts := s.headerOptions()
	opts.Blocked = true
	opts.OnlyDenied = onlyDenied(r.URL.RawQuery)
	return writeHead(w, &c.res, opts, noStoreField), nil
}

// proxyAuthorization may hold the API token of a check instead of Authorization. It is for Traefik, which cannot copy its client's header.
const proxyAuthorization = "X-Ratelimit-Authorization"

// checked returns the request that a check is about, and whether the check has the API token. Its
// sender is then a trusted proxy, because it could take from any key anyway.
//
// A copy of Authorization counts only beside a valid token, because a client can send one too. The
// token counts without api.require_token as well, so that proxies can start to send it before the
// nodes require it.
func (s *API) checked(r *http.Request) (checked caller.Request, hasToken bool) {
	authorization := authorizationOf(r)
	hasToken = s.Gate.IsAPIToken(authorization)
	mayHaveOtherToken := s.Gate.Free < access.Open || r.Header[forwarded.ClientAuthorization] != nil
	if hasToken || mayHaveOtherToken && s.Gate.Credential(authorization) != "none" {
		checked = caller.ForwardedWithToken(r)
	} else {
		checked = caller.Forwarded(r)
	}
	hasToken = hasToken || s.Gate.IsAPIToken(r.Header.Get(proxyAuthorization))
	if hasToken {
		checked.TrustPeer()
	}
	return checked, hasToken
}

// onlyDenied reports whether the query has headers=denied, with which a proxy says that it discards the headers of an allowed check.
func onlyDenied(query string) bool {
	for parameter := range strings.SplitSeq(query, "&") {
		if parameter == "headers=denied" {
			return true
		}
	}
	return false
}

// parseCheck reads the cost, the amounts and the size from the query. Other parameters may be the client's own.
func (s *API) parseCheck(r *http.Request, req *decision.Request) (err error) {
	if l := s.decisions.Limit(req); l == nil || l.Amount != "" || l.Sized() {
		var args decision.Args
		known := s.decisions.ArgNames(req)
		err := eachFormField(r.URL.RawQuery, func(f field) error {
			if strings.EqualFold(f.name, "cost") || !decision.HasName(known, f.name) {
				return nil
			}
			return args.Add(f.name, f.value)
		})
		if err = cmp.Or(err, s.decisions.Parse(req, args)); err != nil {
			return err
		}
	}
	req.Cost, req.HasCost, err = checkCost(r)
	return err
}

// checkCost is ?cost=5, or what the header named by ?cost_header=X-Tokens says, if it is there;
// otherwise 1. The header is named by whoever configures the proxy, not by this node's config, and
// there is none by default: a client that sets it could drain a bucket that it shares. Other parameters may be the client's own.
func checkCost(r *http.Request) (cost int64, given bool, err error) {
	if q := r.URL.RawQuery; !strings.Contains(q, "cost") && !strings.ContainsAny(q, "%;") { // nothing to decode, and no cost
		return 1, false, nil
	}
	query, err := readQuery(r, "?cost=1")
	if err != nil {
		return 0, false, err
	}
	cost = 1
	if given = query.Has("cost"); given {
		if cost, err = decision.ParseTokens("cost", strings.Join(query["cost"], ","), 1); err != nil { // of several, none counts
			return 0, true, err
		}
	}
	if !query.Has("cost_header") {
		return cost, given, nil
	}
	name := query.Get("cost_header")
	if !config.IsHeaderName(name) {
		return 0, true, api.Refuse("cost_header must be the name of a request header, such as ?cost_header=X-Tokens")
	}
	value, err := caller.Single(r, textproto.CanonicalMIMEHeaderKey(name))
	if err != nil || value == "" {
		return cost, given, err
	}
	cost, err = decision.ParseTokens(name, value, 1)
	return cost, true, err
}

// detectProxy warns if the client of a decided request seems to be a proxy.
func (s *API) detectProxy(c *call) {
	s.proxies.Note(s.Logger, inbound.AddressChain(&c.req, s.decisions.Limits(&c.req)), !c.res.Allowed)
}

// noteUntrusted counts refusals that a proxy brings upon its clients, as it is not trusted: they share one bucket. The log says it once.
func (s *API) noteUntrusted(r *http.Request, asks []limiter.Ask) {
	if len(r.Header["X-Forwarded-For"]) == 0 || !slices.ContainsFunc(asks, func(a limiter.Ask) bool { return !a.Allowed && a.Limit.ByAddress() }) {
		return
	}
	peer, err := netip.ParseAddrPort(r.RemoteAddr)
	if err != nil || s.trusted.Contains(caller.Plain(peer.Addr())) {
		return
	}
	s.untrusted.Inc()
	if !forwarded.IsPrivate(caller.Plain(peer.Addr())) && !s.saidUntrusted.Swap(true) { // detectProxy reports a private one
		s.Logger.Warn("ignoring X-Forwarded-For from a sender that is not in trusted_proxies, so all of its clients are limited as one address; if it is your proxy, add it to trusted_proxies", "sender", peer.Addr())
	}
}
