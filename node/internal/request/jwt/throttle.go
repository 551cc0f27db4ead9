package jwt

import (
	"net/netip"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/request/key"
)

const maxFailures = 100 // failed signature checks that one client may cause per second

// throttle counts failed verifications per client. The counts are cleared every second, so the map cannot hold more clients than the node can verify
// tokens in one second.
type throttle struct {
	mu       sync.Mutex // guards the rest
	second   int64
	failures map[netip.Addr]int
}

// clientOf returns the address under which a client is throttled. Like key: ip, it groups IPv6 addresses by prefix. All requests without an address
// count as one client.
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
	if t.second != now.Unix() || t.failures == nil {
		t.second, t.failures = now.Unix(), map[netip.Addr]int{}
	}
	t.failures[client]++
}
