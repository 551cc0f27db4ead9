package strict

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/limiter"
)

// A node repeats a denial for one gossip round, so a flood against an empty bucket sends almost nothing. After that, one request asks the
// leader again, and the others wait for its result for as long as the bucket is not expected to have refilled.

// maxDenials bounds the remembered denials. With more, all are forgotten.
const maxDenials = 10_000

type denials struct {
	refunds atomic.Uint64 // how often this node, as the leader, may have given tokens back

	mu sync.Mutex
	by map[string]*denial // by the encoded operation
}

type denial struct {
	result     []byte
	at         time.Time
	emptyUntil time.Time
	limits     limitsVersion
	refreshed  chan struct{} // not nil while a request is asking again
}

// limitsVersion changes with the config, and with every plan, block and top-up.
type limitsVersion struct {
	edition   uint64
	customers uint32
	refunds   uint64 // see denials
}

// repeatsDenials reports whether a denial would cost messages. A single node decides each request.
func (s *Service) repeatsDenials() bool { return len(s.Peers.View().Members) > 1 }

func (d *denials) clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.by = nil
}

// repeatOrSubmit is submit for a take. If it has repeated a denial instead, it has set the result in op.
func (s *Service) repeatOrSubmit(op *limiter.Operation, encoded []byte, began time.Time) (result []byte, repeated bool) {
	version, request := s.versionOf(op), encoded
	if hasKey(op) { // each request has another one
		encoded = encoded[:len(encoded)-len(op.Key)]
	}
	last, asksAgain := s.denials.find(encoded, version, s.Round)
	if last != nil && !asksAgain && last.refreshed != nil {
		<-last.refreshed
		last, asksAgain = s.denials.find(encoded, version, s.Round)
	}
	if last != nil && last.refreshed == nil && decodeResult(last.result, op) {
		s.Limiter.Repeat(op.Asks, time.Since(last.at))
		return nil, true
	}
	sent := time.Now()
	result = s.submit(op, request, began)
	s.remember(op, encoded, &denial{result: result, limits: version}, sent)
	if asksAgain {
		close(last.refreshed)
	}
	return result, false
}

func (s *Service) versionOf(op *limiter.Operation) limitsVersion {
	return limitsVersion{s.Limiter.Edition().Hash, op.Asks[0].Limit.PlanChanges(), s.denials.refunds.Load()}
}

// remember completes and keeps d if its result is a denial, and otherwise forgets the last denial of the operation.
func (s *Service) remember(op *limiter.Operation, encoded []byte, d *denial, sent time.Time) {
	if !decodeResult(d.result, op) || op.Allowed || op.Repeat != limiter.First {
		s.denials.replace(encoded, nil)
		return
	}
	d.at, d.emptyUntil = time.Now(), sent.Add(emptyFor(op.Asks, s.Round+time.Since(sent)))
	s.denials.replace(encoded, d)
}

// repeatAll sets the results of several takes if all were denied within the last round. If only some were, the others could change their results.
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
		decodeResult(found[i].result, op) // it was decoded before it was kept
		s.Limiter.Repeat(op.Asks, time.Since(found[i].at))
	}
	return true
}

// emptyFor returns for how long a denial holds if nothing is given back. Nobody knows that of a concurrency limit, so it gets unknown.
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

// find returns a copy of the last denial of an operation, if it may still hold. asksAgain says that the caller must refresh it.
func (d *denials) find(encoded []byte, version limitsVersion, round time.Duration) (last *denial, asksAgain bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	found := d.by[string(encoded)]
	if !found.holds(version) {
		return nil, false
	}
	if asksAgain = time.Since(found.at) >= round && found.refreshed == nil; asksAgain {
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

// replace remembers a denial, or with nil forgets the last one.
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
	next.result = slices.Clone(next.result) // not the whole response
	d.by[string(encoded)] = next
}
