// Package view is the read model. It computes the state of a key and the settings of a limit. Every
// response, command and page only formats what this package returns.
//
//	view.go    the state of one key in one limit
//	why.go     the reasons for a customer's denials, in words
//	applies.go whether a limit applies to a customer
//	chain.go   quotas that are spent in order, as one balance
//	bans.go    the keys that are banned or locked out
//	limits.go  the settings of limits, and the rankings of their keys
//
// The figures come from limit.Balance, on which the metrics are also built, and the next decision
// from limiter.Limiter.Predict.
package view

import (
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Key is the state of one key in one limit, on this node.
type Key struct {
	Bucket   limiter.Bucket
	Numbers  *limiter.Limit // the limit with the customer's plan and override; always the current values, as plans have no history
	Reserved float64        // the part of Bucket.Used that consists of unsettled reservations
	Next     limiter.Ask    // what a request for one token would get; always about the current window

	applies string    // see Narrow
	now     time.Time // the time of the read; set only if an override will expire
}

// Of returns the state of a key, given its bucket in the current window, which the caller has just
// read.
func Of(s *decision.Service, key string, b *limiter.Bucket) Key {
	k := Key{Bucket: *b, Numbers: b.Limit, Reserved: reserved(s, b, key), Next: s.Limiter.Predict(b, key)}
	if b.Limit.Expires() {
		k.now = s.Limiter.Now()
	}
	return k
}

// Block makes k.Next a denial because of a block. It is for a blocked address that shares its
// bucket with other addresses, so that the bucket's key does not reveal the block.
func (k *Key) Block() {
	was := &k.Next
	k.Next = limiter.Ask{Key: was.Key, Decision: limiter.Decision{
		Limit: was.Limit, Cost: was.Cost, Level: was.Level, Blocked: true, RetryAfter: api.Never, ResetAfter: api.Never,
	}}
}

// Current reads a key's state in the current window.
func Current(s *decision.Service, l *limiter.Limit, key string) Key {
	b := s.Bucket(l.For(key), key)
	return Of(s, key, &b)
}

// Previous reads a key's usage in the previous window, which the limit must keep.
func Previous(s *decision.Service, l *limiter.Limit, key string) Key {
	k := Current(s, l, key)
	b := s.Bucket(l.Previous(), key)
	b.Level, b.LockedFor = k.Numbers.Base()+b.ToppedUp-b.Used, k.Bucket.LockedFor
	b.Debt, b.LockoutStep = max(0, -b.Level), k.Bucket.LockoutStep
	k.Bucket, k.Reserved = b, reserved(s, &b, key)
	return k
}

func reserved(s *decision.Service, b *limiter.Bucket, key string) float64 {
	return min(float64(s.Reservations.Reserved(b.Limit, key)), b.Used.Tokens())
}

// Row returns the state as a row of the usage export.
func (k *Key) Row() api.Used {
	b := &k.Bucket
	l := k.Numbers
	window := k.Bucket.Limit
	u := api.Used{
		Limit: l.Name, Key: key.Printable(l.KeySpec, l.Shown(k.Next.Key)), Counts: l.Amount, Plan: l.Plan(), Used: b.Used.Tokens(), Reserved: k.Reserved, Remaining: b.Level.Whole(),
		Capacity: l.Base().Tokens(), CapacityFrom: l.CapacityFrom(k.Next.Key), ToppedUp: b.ToppedUp.Tokens(), RefillRate: l.RefillRate().PerSecond(),
		Quota: Quota(window), Debt: b.Debt.Tokens(), LockedForMS: b.LockedFor.Milliseconds(), Blocked: k.Next.Blocked, Then: l.Then,
	}
	u.Unlimited = l.Unlimited
	if b.LockoutStep > 0 {
		u.LockoutStep, u.NextLockoutMS = b.LockoutStep, l.LockoutAfter(b.LockoutStep).Milliseconds()
	}
	if end, next := l.AfterOverride(k.Next.Key); next != nil {
		u.OverrideUntil = new(end.UTC())
	}
	if window.Quota().Window != crdt.NoWindow && window.Window != crdt.Lifetime {
		u.StartsAt = new(window.Start().UTC())
	}
	return u
}

// Used returns the state as an entry of GET /v1/usage.
func (k *Key) Used() api.Used {
	u := k.Row()
	u.Applies = k.applies
	if k.Bucket.Limit.IsPresent() {
		u.Next = &api.Next{Allowed: k.Next.Allowed, Reason: decision.ReasonOf(&k.Next), RetryAfterMS: api.Millis(k.Next.RetryAfter)}
	}
	return u
}

// Body returns the state as the response of GET /v1/buckets.
func (k *Key) Body() api.Bucket {
	slots := make([]api.Slot, len(k.Bucket.Slots))
	for i, o := range k.Bucket.Slots {
		slots[i] = api.Slot{Node: o.Node, Writer: o.Writer, Taken: o.Taken.Tokens(), Credited: o.Credited.Tokens()}
	}
	u := k.Used()
	return api.Bucket{
		Limit: u.Limit, Key: u.Key, Tokens: u.Remaining, Used: u.Used, Reserved: u.Reserved,
		Capacity: u.Capacity, CapacityFrom: u.CapacityFrom, ToppedUp: u.ToppedUp,
		RefillRate: u.RefillRate, Quota: u.Quota, Debt: u.Debt, LockedForMS: u.LockedForMS, Blocked: u.Blocked, Next: u.Next, Slots: slots,
		LockoutStep: u.LockoutStep, NextLockoutMS: u.NextLockoutMS,
		OverrideUntil: u.OverrideUntil, Then: u.Then,
	}
}

// Quota returns the fields that only limits with a window have.
func Quota(l *limiter.Limit) api.Quota {
	if l.Sliding > 0 {
		return api.Quota{Window: slidingName(l.Sliding), Sliding: true, Unlimited: l.Unlimited}
	}
	if l.Quota().Window == crdt.NoWindow {
		return api.Quota{Unlimited: l.Unlimited}
	}
	end := l.End().UTC()
	return api.Quota{Window: l.Quota().String(), ResetsAt: &end, Unlimited: l.Unlimited}
}

// slidingName returns the length of a sliding window as a config file has it.
func slidingName(length time.Duration) string {
	if length == 7*24*time.Hour { // a fixed window of this length is not a week, because it does not start on Monday
		return crdt.Week.String()
	}
	return crdt.IntervalOf(length).String()
}
