package node

import (
	"github.com/openclaw/edge/node/internal/reserve"

	"time"
)

// Reserved is the result of Reserve or Renew:
//
//	Take     Decision   of Reserve; if that is a denial, ID is empty
//	ID       string     for Renew and Settle
//	Expires  time.Time  when the estimate is refunded, unless it has been settled
type Reserved = reserve.Reserved

// Settled is the result of Settle. Programs read these fields:
//
//	Used     int64
//	Known    bool  false: the usage is noted, but the reservation has not reached this node yet
//	Applied  bool  the bucket has the usage
//	Again    bool  the same usage had been reported before
type Settled = reserve.Settled

// Reserve takes an estimate from a key's bucket, as Take does. An estimate of 0 needs a token to be
// left, and holds none. For a concurrency limit, Reserve acquires one slot, whatever the cost. The
// error is one of Take's or another *api.Refusal, and then nothing was taken.
//
// The reservation lasts for ttl, from a second to an hour, rounded up to a whole second. Until some
// minutes after that, Settle replaces the estimate by the usage, on any node. Without a settlement,
// the estimate is refunded.
//
// Nothing is refunded of what a backup bucket or an empty token bucket in shadow mode has allowed,
// because the key was not charged. What an overflow bucket has paid returns to that bucket.
func (n *Node) Reserve(limit, key string, cost int64, ttl time.Duration) (Reserved, error) {
	return n.core().Reserve(limit, key, cost, ttl)
}

// Renew settles a reservation with the usage so far, and reserves the rest of its estimate under a
// new ID, in one step. This lets a long call use a short ttl: if its client dies, the reported
// usage stays counted, and the rest is refunded soon. A renewal is never denied for lack of tokens.
// A retry returns the same new ID on every node that has received the first renewal.
//
// The function used returns the usage so far for each limit of the reservation.
func (n *Node) Renew(id string, ttl time.Duration, used func(*Limit) (int64, error)) (Reserved, error) {
	return n.core().Renew(id, ttl, used)
}

// Settle replaces the estimate of a reservation by the tokens that were used, and releases a slot
// of a concurrency limit. Repeating it changes nothing. Another amount is rejected by a node that
// knows the first, and otherwise the larger one counts. The error is an *api.Refusal.
func (n *Node) Settle(id string, used int64) (Settled, error) { return n.core().Settle(id, used) }
