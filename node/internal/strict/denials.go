package strict

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/limiter"
)

// A node caches a denial from the leader, and repeats it for one gossip round, so a flood against
// an empty bucket sends almost no messages. After that round, one request asks the leader again.
// Identical requests wait for its result instead of asking too, as long as the bucket is not
// expected to have refilled.

// maxDenials is the maximum number of cached denials. When it is reached, the cache is cleared.
const maxDenials = 10_000

// denials is the cache of the leader's recent denials.
type denials struct {
	refunds atomic.Uint64 // counts the times that this node, as the leader, may have given tokens back

	mu sync.Mutex
	by map[string]*denial // by the encoded operation
}

// denial is a cached result of an operation that the leader has denied.
type denial struct {
	result     []byte    // encoded
	at         time.Time // when the result arrived
	emptyUntil time.Time // the bucket is expected to deny the operation until then
	limits     limitsVersion
	refreshed  chan struct{} // non-nil while a request is asking the leader again, and closed when that request ends
}

// limitsVersion changes with the config, and with every plan, block and top-up. A cached denial is
// valid only for the version that it was made with.
type limitsVersion struct {
	edition   uint64
	customers uint32
	refunds   uint64 // see denials.refunds
}

// repeatsDenials reports whether this node caches denials. A single node does not, because its
// decisions cost no messages.
func (s *Service) repeatsDenials() bool { return len(s.Peers.View().Members) > 1 }

func (d *denials) clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.by = nil
}

// repeatOrSubmit stores the result of a take in op: a cached denial if there is one, and otherwise
// the leader's decision.
func (s *Service) repeatOrSubmit(op *limiter.Operation, encoded []byte, began time.Time) (decided, repeated bool) {
	version := s.versionOf(op)
	cacheKey := encoded
	if hasKey(op) { // the idempotency key differs for each request, so leave it out
		cacheKey = encoded[:len(encoded)-len(op.Key)]
	}
	last, asksAgain := s.denials.find(cacheKey, version, s.Round)
	if last != nil && !asksAgain && last.refreshed != nil { // another request is asking the leader
		select {
		case <-last.refreshed:
		case <-time.After(time.Until(deadlineOf(op, began))):
			return false, false
		}
		last, asksAgain = s.denials.find(cacheKey, version, s.Round)
	}
	if last != nil && last.refreshed == nil && decodeResult(last.result, op) {
		s.Limiter.Repeat(op.Asks, time.Since(last.at))
		return true, true
	}
	sent := time.Now()
	result := s.submit(op, encoded, began)
	decided = s.remember(op, cacheKey, denial{result: result, limits: version}, sent)
	if asksAgain {
		close(last.refreshed)
	}
	return decided, false
}

func (s *Service) versionOf(op *limiter.Operation) limitsVersion {
	return limitsVersion{s.Limiter.Edition().Hash, op.Asks[0].Limit.PlanChanges(), s.denials.refunds.Load()}
}

// remember decodes d.result into op, and reports whether it is a decision. If it is a denial,
// remember sets the times of d and caches it. Otherwise it removes the operation's cached denial.
func (s *Service) remember(op *limiter.Operation, encoded []byte, d denial, sent time.Time) (decided bool) {
	decided = decodeResult(d.result, op)
	if !decided || op.Allowed || op.Repeat != limiter.First {
		s.denials.replace(encoded, nil)
		return decided
	}
	d.at = time.Now()
	d.emptyUntil = sent.Add(emptyFor(op.Asks, s.Round+time.Since(sent)))
	s.denials.replace(encoded, new(d))
	return true
}

// repeatAll sets the results of several takes from the cache, and reports whether it did. All of
// them must have been denied within the last gossip round. If only some were, executing the others
// could change their results.
func (s *Service) repeatAll(ops []*limiter.Operation, encoded [][]byte) bool {
	var found []denial
	for i, op := range ops {
		last, ok := s.denials.recent(encoded[i], s.versionOf(op), s.Round)
		if !ok || !limiter.NeedsCoordinator(op.Asks) {
			return false
		}
		found = append(found, last)
	}
	for i, op := range ops {
		decodeResult(found[i].result, op) // cannot fail, because remember has decoded it before
		s.Limiter.Repeat(op.Asks, time.Since(found[i].at))
	}
	return true
}

// emptyFor returns how long the denial of asks stays valid if no tokens are given back. That cannot
// be predicted for a concurrency limit, so it uses the second parameter for such a limit.
func emptyFor(asks []limiter.Ask, unknown time.Duration) (wait time.Duration) {
	for i := range asks {
		if a := &asks[i]; !a.Allowed && a.Limit.InFlight {
			wait = max(wait, unknown)
		} else if !a.Allowed {
			wait = max(wait, min(a.ResetAfter, time.Hour))
		}
	}
	return wait
}

// find returns a copy of an operation's cached denial, or nil if there is no valid one. If
// asksAgain is true, the caller must ask the leader again, and then close last.refreshed.
func (d *denials) find(encoded []byte, version limitsVersion, round time.Duration) (last *denial, asksAgain bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found := d.by[string(encoded)]
	if !found.holds(version) {
		return nil, false
	}
	asksAgain = time.Since(found.at) >= round && found.refreshed == nil
	if asksAgain {
		found.refreshed = make(chan struct{})
	}
	return new(*found), asksAgain
}

// recent returns a copy of the last denial of an operation, if it may be repeated without asking again.
func (d *denials) recent(encoded []byte, version limitsVersion, round time.Duration) (last denial, ok bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if found := d.by[string(encoded)]; found.holds(version) && time.Since(found.at) < round {
		return *found, true
	}
	return denial{}, false
}

// holds reports whether the bucket is still expected to be empty. d may be nil.
func (d *denial) holds(version limitsVersion) bool {
	return d != nil && d.limits == version && time.Now().Before(d.emptyUntil)
}

// replace caches the denial of an operation. If next is nil, it removes the cached denial instead.
func (d *denials) replace(encoded []byte, next *denial) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if next == nil {
		delete(d.by, string(encoded))
		return
	}
	if d.by == nil || len(d.by) >= maxDenials {
		d.by = map[string]*denial{}
	}
	next.result = slices.Clone(next.result) // so that the cache does not keep the whole batch's response in memory
	d.by[string(encoded)] = next
}
