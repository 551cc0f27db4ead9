package jwt

import (
	"net/netip"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/request/key"
)

// Limits on signature checks per second. A foreign token is one for another issuer or audience.
const (
	maxFailures   = 100            // forged tokens of one client
	maxForeign    = 100            // foreign tokens of one client
	maxAllForeign = 2 * maxForeign // of all clients; higher, so that one client cannot hide a mistake in the config
)

// throttle counts the signature checks of forged and foreign tokens. The counts are cleared every
// second, so the maps cannot hold more clients than the node can verify tokens in one second.
type throttle struct {
	mu         sync.Mutex // guards the rest
	second     int64
	failures   map[netip.Addr]int
	foreign    map[netip.Addr]int
	allForeign int
}

// clientOf returns the address under which a client is throttled. Like key: ip, it groups IPv6
// addresses by prefix. All requests without an address count as one client.
func clientOf(a netip.Addr) netip.Addr {
	a = key.Unwrap(a)
	if a.Is6() {
		return netip.PrefixFrom(a, key.DefaultPrefix).Masked().Addr()
	}
	return a
}

func (t *throttle) allows(client netip.Addr, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.second != now.Unix() || t.failures[client] < maxFailures
}

func (t *throttle) noteFailure(client netip.Addr, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(now)
	t.failures[client]++
}

// takeForeign reports whether the signature of a foreign token may be checked, and counts the check
// if so.
func (t *throttle) takeForeign(client netip.Addr, now time.Time) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.advance(now)
	if t.foreign[client] >= maxForeign || t.allForeign >= maxAllForeign {
		return false
	}
	t.foreign[client]++
	t.allForeign++
	return true
}

// advance clears the counts of another second. The caller must hold mu.
func (t *throttle) advance(now time.Time) {
	if t.second != now.Unix() || t.failures == nil {
		t.second = now.Unix()
		t.failures = map[netip.Addr]int{}
		t.foreign = map[netip.Addr]int{}
		t.allForeign = 0
	}
}
