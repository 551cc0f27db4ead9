package strict

import (
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/node/limiter"
)

// A node repeats a denial for one gossip round, so a flood against an empty bucket sends almost nothing. After that, one request asks the
// coordinator again, and the others wait for its result for as long as the bucket is not expected to have refilled.

// maxDenials bounds the remembered denials. With more, all are forgotten.
const maxDenials = 10_000

type denials struct {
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
}

func (d *denials) clear() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.by = nil
}

// repeatOrSubmit is submit for a take. If it has repeated a denial instead, it has set the result in op.
func (s *Service) repeatOrSubmit(op *limiter.Operation, encoded []byte, began time.Time) (result []byte, repeated bool) {
	version := limitsVersion{s.Limiter.Edition().Hash, op.Asks[0].Limit.PlanChanges()}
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
	result = s.submit(op, encoded, began)
	var next *denial
	if decodeResult(result, op) && !op.Allowed {
		next = &denial{result: result, at: time.Now(), emptyUntil: sent.Add(emptyFor(op.Asks, s.Round+time.Since(sent))), limits: version}
	}
	s.denials.replace(encoded, next)
	if asksAgain {
		close(last.refreshed)
	}
	return result, false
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
	if found == nil || found.limits != version || !time.Now().Before(found.emptyUntil) {
		return nil, false
	}
	if asksAgain = time.Since(found.at) >= round && found.refreshed == nil; asksAgain {
		found.refreshed = make(chan struct{})
	}
	return new(*found), asksAgain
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
