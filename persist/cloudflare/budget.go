package cloudflare

import (
	"context"
	"encoding/json"
	"fmt"
	"math"
	"sync"
	"time"

	"golang.org/x/time/rate"

	"github.com/openclaw/edge/persist/datafile"
)

// All nodes together make at most callBurst calls at once and callsPerSecond after that: 1,100 in five minutes. A twelfth of the 1,200
// that Cloudflare allows is left to others who use the account.
const (
	callsPerSecond = 3
	callBurst      = 200
	// A node that starts without a file may believe for a while that it is the only one.
	freshPerSecond = 1
	freshFor       = 30 * time.Second
	membersEvery   = 100 * time.Millisecond // how often a call that waits asks for the number of members
	saveWait       = 250 * time.Millisecond // how long a call waits for the disk
)

// budget is one node's share of the calls.
//
// A restart does not give a node more calls. A process begins with what the one before it had left, or with none if it does not know.
// It makes no call before it knows how many nodes share the account. So a node that starts over and over has waited for each of its
// calls. (A few calls for each start would be too many: 20 every two seconds are three times the budget.)
type budget struct {
	members func() int    // 0: not known yet
	file    string        // see saved; "": none
	writing chan struct{} // holds a value during a write of the file, so that the newest write stays

	fresh time.Time // until then the budget rises by freshPerSecond at most
	left  float64   // by an earlier process
	since time.Time // the budget rises from then on

	mu      sync.Mutex // guards the limiter's existence, limit and burst
	limiter *rate.Limiter
}

// saved is the content of the file, in JSON:
//
//	{"calls_left":12.5,"at_ms":1795341600000,"stopped":true}
//
// A node that was stopped is no member any more. The others have its share, so its budget does not rise while it is away. The file is
// written before each call. It is not synced: by the time a machine is up again, the node has waited long enough.
type saved struct {
	Left    float64 `json:"calls_left"`
	AtMS    int64   `json:"at_ms"` // Unix time
	Stopped bool    `json:"stopped,omitempty"`
}

func newBudget(members func() int, file string) *budget {
	if members == nil {
		members = func() int { return 1 }
	}
	now := time.Now()
	b := &budget{members: members, file: file, writing: make(chan struct{}, 1), since: now, fresh: now.Add(freshFor)}
	if file == "" {
		return b
	}
	raw, err := datafile.Read(file, 1<<10)
	var s saved
	if err != nil || json.Unmarshal(raw, &s) != nil || s.AtMS <= 0 || s.Left < 0 || s.Left > callBurst {
		return b
	}
	b.left, b.fresh = s.Left, time.Time{}
	if at := time.UnixMilli(s.AtMS); !s.Stopped && at.Before(now) { // otherwise the clock was set back
		b.since = at
	}
	return b
}

// save writes the file. Where that fails, the snapshots beside it cannot be written either, which is logged. A disk that hangs must not stop
// the snapshots to KV as well, so save gives up after saveWait.
func (b *budget) save(stopped bool) {
	b.mu.Lock()
	limiter := b.limiter
	b.mu.Unlock()
	if b.file == "" || limiter == nil {
		return
	}
	late, done := time.After(saveWait), make(chan struct{})
	select {
	case b.writing <- struct{}{}:
	case <-late:
		return
	}
	go func() {
		defer close(done)
		now := time.Now()
		if raw, err := json.Marshal(saved{max(0, limiter.TokensAt(now)), now.UnixMilli(), stopped}); err == nil {
			_ = datafile.Write(b.file, raw, 0o600)
		}
		<-b.writing
	}()
	select {
	case <-done:
	case <-late:
	}
}

// wait waits until a call may be made. If that is after the deadline of ctx, it returns at once, and says when to come again.
func (b *budget) wait(ctx context.Context) (until time.Time, err error) {
	for {
		if err := ctx.Err(); err != nil {
			return time.Time{}, err
		}
		now := time.Now()
		wait := b.take(now)
		if wait == 0 {
			b.save(false)
			return time.Time{}, nil
		}
		if deadline, ok := ctx.Deadline(); ok && deadline.Before(now.Add(wait)) {
			return now.Add(wait), fmt.Errorf("the API request budget is exhausted for the next %v", wait.Round(time.Millisecond))
		}
		select {
		case <-time.After(min(wait, membersEvery)):
		case <-ctx.Done():
		}
	}
}

// take takes one call, or returns how long to wait for it.
func (b *budget) take(now time.Time) (wait time.Duration) {
	n := b.members() // not under the lock, as it is the caller's function
	b.mu.Lock()
	defer b.mu.Unlock()
	if n > 0 {
		b.share(n, now)
	}
	switch {
	case b.limiter == nil:
		return membersEvery
	case b.limiter.AllowN(now, 1):
		return 0
	}
	missing := (1 - b.limiter.TokensAt(now)) / float64(b.limiter.Limit())
	return time.Duration(math.Ceil(missing * float64(time.Second)))
}

// share adapts the limiter to the number of members, or makes it. A new limiter is full: so all of it is taken, at the time from which on
// b.left would have come back.
func (b *budget) share(n int, now time.Time) {
	limit, burst := rate.Limit(callsPerSecond)/rate.Limit(n), max(1, callBurst/n)
	if now.Before(b.fresh) {
		limit = min(limit, freshPerSecond)
	}
	if b.limiter == nil {
		b.limiter = rate.NewLimiter(limit, burst)
		b.limiter.AllowN(b.since.Add(-time.Duration(b.left/float64(limit)*float64(time.Second))), burst)
		return
	}
	b.limiter.SetLimitAt(now, limit)
	b.limiter.SetBurstAt(now, burst)
}
