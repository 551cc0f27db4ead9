package replay

import (
	"fmt"
	"net/http"
	"net/netip"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

const reasonNoKey = "the request lacks the key, repeats it or has an invalid one, so a node would answer 400"

// player decides the requests of a log. It repeats the steps of decision.Service instead of calling
// it, because it must skip the limits of a group that it cannot evaluate from the log.
type player struct {
	limits  []crdt.Definition // all limits of the config, after conversion by the function enforced
	tallies []*tally          // one for each limit that is played, in the order of their names
	groups  []group
	wanted  accesslog.Config

	node        *node // nil until the first request provides the start time
	twins       *limiter.Limiter
	err         error  // the error from starting the node
	hasFraction bool   // at least one timestamp has a fraction of a second
	fromProxies int    // requests whose client is a trusted proxy
	hasValue    []bool // for each of wanted.Headers, whether a request has it

	// The current request. The memory is reused.
	http     http.Request
	request  decision.Request
	source   inbound.Source
	asks     []limiter.Ask
	askers   []*tally      // askers[i] is the tally for asks[i]
	unbanned []limiter.Ask // see countTwin
}

// group is the limits that a request has to pass together. A limit that is played alone is a group
// of one.
type group struct {
	members []*tally
	limiter *limiter.Limiter

	requests, denied int // each request counts once
}

// newPlayer returns a player for the named limit or group. If name is empty, it plays each limit on
// its own.
func newPlayer(limits []crdt.Definition, name string) (*player, error) {
	set, err := crdt.NewSet(0, 0, limits)
	if err != nil {
		return nil, err
	}
	p := &player{http: http.Request{Header: http.Header{}}}
	var names []string
	for _, d := range set.Limits {
		p.limits = append(p.limits, enforced(d))
		if d.PlanEntry {
			continue
		}
		own := append([]string{d.Name}, d.Groups...)
		names = append(names, own...)
		if name == "" || slices.Contains(own, name) {
			p.tallies = append(p.tallies, newTally(&d, &p.wanted))
		}
	}
	if p.tallies == nil {
		return nil, fmt.Errorf("unknown limit or group %.64q; %s", name, api.DidYouMean(name, names, "omit --limit to replay all limits"))
	}
	size := len(p.tallies)
	if name == "" {
		size = 1
	}
	for members := range slices.Chunk(p.tallies, size) {
		g := group{members: members}
		if name == "" || name == members[0].limit.Name {
			p.addCompanions(&g)
		}
		p.groups = append(p.groups, g)
	}
	p.hasValue = make([]bool, len(p.wanted.Headers))
	return p, nil
}

// start creates the limiters at the time of the first request.
func (p *player) start(now time.Time) (err error) {
	p.node = newNode(now, p.wanted.Trusted)
	var twins []crdt.Definition
	for _, t := range p.tallies {
		twins = append(twins, twin(t.limit))
	}
	if p.twins, err = p.node.addLimiter(twins); err != nil {
		return err
	}
	shared, err := p.node.addLimiter(p.limits)
	if err != nil {
		return err
	}
	for i := range p.groups {
		g := &p.groups[i]
		g.limiter = shared
		if g.members[0].limit.Then == "" && len(g.members) == 1 {
			continue
		}
		// A spending chain or a group needs its own limiter. Its limits may be also replayed one by
		// one, and the two replays must not share buckets.
		if g.limiter, err = p.node.addLimiter(p.limits); err != nil {
			return err
		}
	}
	return nil
}

// play decides one request for all groups.
func (p *player) play(e *accesslog.Entry) {
	now := time.Unix(0, e.Time)
	if p.node == nil {
		p.err = p.start(now)
	}
	if p.err != nil {
		return
	}
	p.node.advance(now)
	p.hasFraction = p.hasFraction || now.Nanosecond() != 0
	if p.wanted.Trusted.Contains(e.Client) {
		p.fromProxies++
	}
	p.bind(e)
	subject := match.Request{Attributes: p.request.Attributes}
	for i := range p.groups {
		p.decide(&p.groups[i], e, &subject)
	}
	keys := 0
	for _, t := range p.tallies {
		keys += len(t.keys)
	}
	p.node.sweep(keys)
}

// bind makes an entry the current request. Its target is not parsed, so that an unusual spelling
// reaches the conditions unchanged.
func (p *player) bind(e *accesslog.Entry) {
	r := &p.http
	r.Method = e.Method
	r.Host = e.Host
	r.RequestURI = e.Target
	r.RemoteAddr = netip.AddrPortFrom(e.Client, 0).String()
	for i, name := range p.wanted.Headers {
		r.Header[name] = e.Headers[i].Values
		if e.Headers[i].IsRedacted { // the limits that need its value skip the request
			r.Header[name] = []string{accesslog.Redacted}
		}
		p.hasValue[i] = p.hasValue[i] || len(r.Header[name]) > 0
	}
	noProxies := []netip.Prefix{} // the entry's address is already the client's
	p.source.Bind(&p.request, caller.DirectBehind(r, noProxies), inbound.Trust{}, true)
}

// decide takes from all limits of a group that apply to the current request, or from none.
func (p *player) decide(g *group, e *accesslog.Entry, subject *match.Request) {
	p.asks, p.askers = p.asks[:0], p.askers[:0]
	isDecided := false
	for _, t := range g.members {
		before := t.requests
		if t.skipped = p.prepare(g, t, e, subject); t.skipped != "" {
			t.unknown[t.skipped]++
		}
		isDecided = isDecided || t.requests > before
	}
	if isDecided {
		g.requests++
	}
	if len(p.asks) == 0 {
		return
	}
	if !g.limiter.Draw(p.asks) {
		g.denied++
	}
	p.count()
	p.countBans(g, e)
}

// prepare adds the takes of one limit to the current request, if it applies. It returns why the
// request is unknown for the limit, or "".
func (p *player) prepare(g *group, t *tally, e *accesslog.Entry, subject *match.Request) (reason string) {
	if reason := unmet(t.conditionNeeds, e); reason != "" {
		return reason
	}
	l := g.limiter.Find(t.limit.Name)
	if !l.Rule.Applies(subject) {
		return ""
	}
	if reason := unmet(t.decisionNeeds, e); reason != "" {
		return reason
	}
	k, err := p.source.Key(l)
	if err != nil {
		return reasonNoKey
	}
	t.requests++
	if e.Method == http.MethodOptions {
		t.preflights++
	}
	p.ask(g, t, &k)
	for _, other := range key.Others(&k) { // the other values of a repeated cookie
		p.ask(g, t, &other)
	}
	return ""
}

// ask adds a take from the bucket of key k to the current request, unless the key is exempt.
func (p *player) ask(g *group, t *tally, k *key.Key) {
	a := limiter.Ask{Key: k.Bucket, Decision: limiter.Decision{Limit: g.limiter.Find(t.limit.Name), Cost: 1}}
	a.Prepare(g.limiter, k)
	if !a.Exempt {
		p.asks, p.askers = append(p.asks, a), append(p.askers, t)
	}
}

// count adds the results of the current request's takes to the tallies of their limits.
func (p *player) count() {
	var lastDenied *tally // a request with several keys is one denial
	for i, t := range p.askers {
		a := &p.asks[i]
		if t.isCompanion {
			continue
		}
		k := t.getOrCreate(a.Key)
		k.needed = max(k.needed, p.needed(a))
		if a.Allowed {
			continue
		}
		k.denied++
		if t != lastDenied {
			t.denied++
		}
		lastDenied = t
	}
}

// needed returns the smallest capacity that would allow the take a. To find it, it repeats the take
// on a copy of the limit with unlimited capacity; see the function twin.
func (p *player) needed(a *limiter.Ask) int64 {
	l := p.twins.Find(a.Limit.Name)
	asks := []limiter.Ask{{Key: a.Key, Decision: limiter.Decision{Limit: l, Cost: 1}}}
	p.twins.DrawHere(asks)
	used := l.Capacity - asks[0].Level - a.Limit.Early // a node lets a take spend Limit.Early tokens of refill in advance
	if l.CountWhen != nil {                            // the take has only read the bucket
		used += crdt.Token
	}
	return (used + crdt.Token - 1).Whole()
}
