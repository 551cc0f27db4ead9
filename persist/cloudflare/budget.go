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
	"github.com/openclaw/edge/persist/internal/cause"
)

// All nodes together make at most callBurst calls at once and callsPerSecond after that: 1,100 in
// five minutes. A twelfth of the 1,200 that Cloudflare allows is left to others who use the account.
const (
	callsPerSecond = 3
	callBurst      = 200
	// A node that starts without a budget file may wrongly believe that it is the only member, so
	// at first it earns calls at a lower rate.
	freshPerSecond = 1
	freshFor       = 30 * time.Second
	membersEvery   = 100 * time.Millisecond // how often a waiting call rechecks the number of members
	saveWait       = 250 * time.Millisecond // how long a call waits for the budget file to be written
)

// budget is one node's share of the account's API calls.
//
// A restart does not give a node more calls. A process starts with the calls that its predecessor
// had left, or with none if that is unknown, and makes no call before it knows how many nodes share
// the account. So even a node in a crash loop has earned each of its calls. Granting a few calls at
// each start would be too generous: 20 calls every two seconds are three times the budget.
type budget struct {
	members func() int    // returns the number of members, or 0 if it is not known yet
	file    string        // path of the budget file, or "" for none; the type saved describes its content
	writing chan struct{} // semaphore that serializes writes of the file, so that the newest write wins

	fresh time.Time // until this time, the budget grows by at most freshPerSecond
	left  float64   // calls that the previous process had left
	since time.Time // time from which the budget grows

	mu      sync.Mutex // guards the limiter's existence, limit and burst
	limiter *rate.Limiter
}

// saved is the content of the budget file, in JSON:
//
//	{"calls_left":12.5,"at_ms":1795341600000,"stopped":true}
//
// A node that was stopped is no longer a member. The other nodes take over its share, so its budget
// does not grow while it is away. The file is written before each call. It is not synced, because a
// reboot takes long enough to earn back the unrecorded calls.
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
	if err != nil || json.Unmarshal(raw, &s) != nil {
		return b
	}
	if s.AtMS <= 0 || s.Left < 0 || s.Left > callBurst {
		return b
	}
	b.left, b.fresh = s.Left, time.Time{}
	if at := time.UnixMilli(s.AtMS); !s.Stopped && at.Before(now) { // ignore a time in the future, which means that the clock was set back
		b.since = at
	}
	return b
}

// save writes the budget file. It ignores errors, because the snapshots in the same directory then
// fail too, and that is logged. A hung disk must not also block the snapshots to KV, so save stops
// waiting after saveWait.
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

// wait blocks until a call may be made. If that would be after the deadline of ctx, it immediately
// returns an error and the time at which to retry. If ctx ends before the number of members is
// known, the error is cause.ErrNotJoined.
func (b *budget) wait(ctx context.Context) (until time.Time, err error) {
	for !b.knowsShare() {
		select {
		case <-time.After(membersEvery):
		case <-ctx.Done():
			return time.Time{}, cause.ErrNotJoined
		}
	}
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

// knowsShare reports whether the number of members has ever been known.
func (b *budget) knowsShare() bool {
	n := b.members()
	b.mu.Lock()
	defer b.mu.Unlock()
	return n > 0 || b.limiter != nil
}

// take consumes one call from the budget and returns 0, or returns how long to wait for one.
func (b *budget) take(now time.Time) (wait time.Duration) {
	n := b.members() // called outside the lock, because it is a callback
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

// share adjusts the limiter to n members, and creates it on first use. A new rate.Limiter starts
// full, so share drains it at a time in the past, chosen so that it has refilled to b.left by b.since.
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
