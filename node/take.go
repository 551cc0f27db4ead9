package node

import "github.com/openclaw/edge/node/internal/limiter"

// ErrUnknownLimit is wrapped by the error for a name that is neither a limit nor a group.
var ErrUnknownLimit = limiter.ErrUnknownLimit

// Limit is an active limit, with the capacity that it has for one customer. Its field Name is the
// name in the config.
type Limit = limiter.Limit

// Decision is the result of a take from one limit. Programs read these fields:
//
//	Allowed     bool
//	Limit       *Limit
//	Cost        int64          in tokens
//	Level                      the tokens that are left; Level.Whole() rounds them down
//	RetryAfter  time.Duration  until the cost fits; 0 if allowed, api.Never if it never does
//	LockedFor   time.Duration  the rest of a lockout
//	ResetAfter  time.Duration  until the cost fits again; 0 if it fits now
//	Blocked     bool           denied because the customer is blocked
//	TooLarge    bool           denied because the cost exceeds the capacity
//	Backup      bool           the backup bucket has served the take
//	Undecided   bool           denied because a strict limit has no leader, or there is no room for the key
type Decision = limiter.Decision

// Bucket is the state of one key in one limit. Its fields Level, Used, Debt and ToppedUp are
// amounts of tokens, each with the methods Whole and Tokens. It also has Limit and LockedFor, as in
// a [Decision].
type Bucket = limiter.Bucket

// Take takes cost whole tokens from the named limit's bucket for a key, which is given as text. If
// the bucket has too few tokens, Take returns a nil error and a Decision that is not Allowed and
// says how long to wait. Unless the limit is strict, Take does no I/O. On the fast path, it does
// not allocate for a key that already has a bucket.
//
// The error wraps [ErrUnknownLimit] or is an *api.Refusal. The refusal's Reason is set for a blocked
// customer and for a cost above the capacity. Those two errors are denials, and a caller must not
// fail open on them.
//
// The parts of a composite key are joined by |. If a key has the wrong number of parts, blocks and
// exemptions are checked against its first part.
func (n *Node) Take(limit, key string, cost int64) (d Decision, err error) {
	err = n.core().TakeInto(&d, limit, key, cost)
	return d, err
}

// Charge records tokens that have already been used, even if the bucket has fewer left. If it
// returns an error, which is [ErrUnknownLimit] or an *api.Refusal, nothing was charged. For a
// spending chain, the result's Level, Used and Debt are sums over the chain.
func (n *Node) Charge(limit, key string, cost int64) (Bucket, error) {
	return n.core().Charge(limit, key, cost)
}

// Credit returns up to the given number of tokens to a key's bucket, but no more than were used.
// The Cost of the result is the number of tokens actually credited.
func (n *Node) Credit(limit, key string, tokens int64) (Decision, error) {
	return n.core().Credit(limit, key, tokens)
}

// Look returns the state of a key's bucket without taking any tokens. An unknown key is reported as
// a full bucket.
func (n *Node) Look(limit, key string) (Bucket, error) { return n.core().Look(limit, key) }

// Reset clears a key's usage of a limit or group, and ends its lockout. It keeps top-ups, and skips
// the limits of a group that have a global key. It returns the same errors as Decide.
// It fails until Run has loaded the node's data.
func (n *Node) Reset(limit, key string) error { return n.core().Reset(limit, key) }

// ResetNamed is Reset with named keys.
func (n *Node) ResetNamed(limit string, keys map[string]string) error {
	return n.core().ResetNamed(limit, keys)
}

// ResetKey is a Reset that checks and logs nothing, and does not normalize the key. The limit is that
// of a [Decision] or a [Bucket]. Prefer Reset.
func (n *Node) ResetKey(l *Limit, key string) { n.core().ResetKey(l, key) }

// Adjust is a Charge, or with negative tokens a Credit, that checks and logs nothing, and does not
// normalize the key. It ignores an unknown limit. Prefer Charge and Credit.
func (n *Node) Adjust(limit, key string, tokens int64) { n.core().Adjust(limit, key, tokens) }
