package limit

import (
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/crdt"
)

// lagEvery is the resolution of a lagHistory.
const lagEvery = 100 * time.Millisecond

// lagHistory records how far a refill clock was behind this process's clock during the last
// sweptWithin. It begins when the clock first runs at full speed, because a starting node adopts
// the reading of its peers, whose clocks kept running.
type lagHistory struct {
	mu      sync.Mutex
	samples []lagSample // oldest first
}

type lagSample struct{ at, lag time.Duration }

func (g *Registry) lagNow(p crdt.Policy) lagSample {
	at := time.Duration(g.Refill.Local.Load())
	return lagSample{at, at - time.Duration(g.Refill.Reading(p))}
}

// noteLags is called after each tick of the refill clocks.
func (g *Registry) noteLags() {
	for p, speed := range g.authority().Speeds {
		g.lags[p].add(g.lagNow(crdt.Policy(p)), speed)
	}
}

func (h *lagHistory) add(now lagSample, speed float64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := len(h.samples)
	if n == 0 && speed < 1 || n > 0 && now.at-h.samples[n-1].at < lagEvery {
		return
	}
	if n > int(sweptWithin/lagEvery) {
		h.samples = slices.Delete(h.samples, 0, 1)
	}
	h.samples = append(h.samples, now)
}

// withheldFrom returns how far the refill clock of policy p has fallen behind real time during the
// last d.
func (g *Registry) withheldFrom(p crdt.Policy, d time.Duration) time.Duration {
	h, now := &g.lags[p], g.lagNow(p)
	h.mu.Lock()
	defer h.mu.Unlock()
	i := slices.IndexFunc(h.samples, func(s lagSample) bool { return s.at >= now.at-d })
	if i < 0 {
		return 0
	}
	return max(0, now.lag-h.samples[i].lag)
}
