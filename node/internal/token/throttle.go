package token

import (
	"net/netip"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/key"
)

const maxFailures = 100 // of one client in a second

// throttle counts failed verifications by client. It starts afresh each second, so the time that a verification takes bounds its size.
type throttle struct {
	mu       sync.Mutex // guards the rest
	second   int64
	failures map[netip.Addr]int
}

// clientOf groups addresses as key: ip does. All requests without an address are one client.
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
