package forwarded

import (
	"log/slog"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/request/key"
)

// Chain is the addresses through which a request has come.
type Chain struct {
	Hops   []string   // the values of X-Forwarded-For
	Peer   netip.Addr // zero if the server has replaced it, usually with one of the hops
	Client netip.Addr // the address that counts as the client
}

// ChainOf returns the chain of a request that this process is serving.
func ChainOf(r *http.Request, client netip.Addr) Chain {
	c := Chain{Hops: r.Header["X-Forwarded-For"], Client: client}
	if len(c.Hops) > 0 && !Replaced(r).IsValid() {
		c.Peer, _ = Peer(r)
	}
	return c
}

// Chained is a request that knows its Chain.
type Chained interface{ Chain() Chain }

// Behind returns the entry for which the client has itself forwarded the request, or "". If there
// is one, the client is either a proxy that is not trusted, or has forged the entry. The search is
// from the right, so that a visitor cannot hide a proxy by naming it.
func (c Chain) Behind() string {
	found, budget := c.Peer == c.Client, 2*maxHops
	for _, rest := range slices.Backward(c.Hops) {
		for ; rest != "" && budget > 0; budget-- {
			comma := strings.LastIndexByte(rest, ',')
			entry := strings.Trim(rest[comma+1:], " \t")
			rest = rest[:max(comma, 0)]
			if entry == "" {
				continue
			}
			if address, _ := key.ParseAddr(entry); address == c.Client {
				found = true
			} else if found {
				return entry
			}
		}
	}
	return ""
}

var sharedSpace = netip.MustParsePrefix("100.64.0.0/10") // RFC 6598

// IsPrivate reports whether an address is one from which hosting platforms connect, and visitors
// from the internet cannot.
func IsPrivate(a netip.Addr) bool {
	return a.IsLoopback() || a.IsPrivate() || a.IsLinkLocalUnicast() || sharedSpace.Contains(a)
}

const (
	manyVisitors = 20  // a denied address that has forwarded for this many may be a proxy
	maxSuspects  = 256 // with more, counting starts over
)

// Detector warns of proxies that count as clients because they are not trusted. It changes no
// decision, as a client can imitate a proxy. The zero value is ready to use.
type Detector struct {
	warnedPrivate atomic.Bool

	mu         sync.Mutex
	suspects   map[netip.Addr][]netip.Addr // for whom each denied address has forwarded
	quietUntil time.Time
}

// Note examines a request that was limited by its client's address.
func (d *Detector) Note(log *slog.Logger, c Chain, denied bool) {
	const advice = "if it is yours, add it to trusted_proxies, or to the application's setting, such as TrustedProxies, and restart"
	switch {
	case !c.Client.IsValid():
	case IsPrivate(c.Client):
		if !d.warnedPrivate.Load() && c.Behind() != "" && !d.warnedPrivate.Swap(true) {
			log.Warn("requests have X-Forwarded-For, but their proxy is not trusted, so all its clients share one bucket or exemption; "+advice, "address", c.Client)
		}
	case denied:
		if behind := c.Behind(); behind != "" && d.reachesMany(c.Client, behind) {
			log.Warn("a denied address has forwarded requests for many others, and may be a proxy; "+advice, "address", c.Client)
		}
	}
}

// reachesMany records a visitor behind a denied address, and reports whether to warn. That repeats
// hourly, so a scanner cannot use up the warning.
func (d *Detector) reachesMany(suspect netip.Addr, behind string) bool {
	visitor, ok := key.ParseAddr(behind)
	if !ok || !d.mu.TryLock() { // a flood of denials must not queue here
		return false
	}
	defer d.mu.Unlock()
	visitors := d.suspects[suspect]
	if slices.Contains(visitors, visitor) || time.Now().Before(d.quietUntil) {
		return false
	}
	if len(visitors)+1 == manyVisitors {
		d.suspects = nil
		d.quietUntil = time.Now().Add(time.Hour)
		return true
	}
	if d.suspects == nil || visitors == nil && len(d.suspects) == maxSuspects {
		d.suspects = map[netip.Addr][]netip.Addr{}
	}
	d.suspects[suspect] = append(visitors, visitor)
	return false
}
