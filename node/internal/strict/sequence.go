package strict

import (
	"slices"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
)

// The leader executes the operations of a batch in order, but batches can overtake each other. So a
// sequence of takes goes into one batch. If that would be too large for a call, each part waits for
// the one before it.

const (
	// maxPart is the maximum estimated size of a part's request and response, in bytes. The margin
	// is for usage that this node has not received yet.
	maxPart = gossip.MaxCall / 2
	// askOverhead is the number of bytes that an ask adds to a response besides names and keys: its
	// result, and a new slot in its bucket and its lockout.
	askOverhead = 150
)

// ForwardTakes sends takes to the leader, which decides them in order. It stores the results in
// ops, and reports which takes were decided within Deadline after began.
func (s *Service) ForwardTakes(ops []*limiter.Operation, began time.Time) (decided []bool) {
	decided = make([]bool, len(ops))
	encoded := make([][]byte, len(ops))
	for i, op := range ops {
		encoded[i] = s.encodeOperation(op)
	}
	local := s.Coordinates()
	if local {
		s.denials.clear()
	} else if s.repeatAll(ops, encoded) {
		for i := range ops {
			decided[i] = true
			s.metrics.count("repeated", began)
		}
		return decided
	}
	for from := 0; from < len(ops) && time.Since(began) < Deadline; {
		to := from + s.partLength(ops[from:], encoded[from:])
		if !s.forwardPart(ops[from:to], encoded[from:to], decided[from:to], began) {
			break
		}
		from = to
	}
	for _, ok := range decided {
		s.countResult(ok, began)
	}
	return decided
}

// forwardPart sends takes in one batch, and fills in decided. It returns false if there was no
// response.
func (s *Service) forwardPart(ops []*limiter.Operation, encoded [][]byte, decided []bool, began time.Time) bool {
	local := s.Coordinates()
	r := &request{operations: encoded}
	versions := make([]limitsVersion, len(ops))
	for i, op := range ops {
		r.weight += weightOf(op, encoded[i])
		versions[i] = s.versionOf(op)
	}
	if !local {
		// Send this node's copies of the ordinary buckets first. Gossip may not have delivered what
		// this node has just taken from them, perhaps earlier in the same sequence.
		if ordinary := slices.DeleteFunc(asksOf(ops), isStrict); len(ordinary) > 0 {
			share := encodeShare(reserve.Effects{Buckets: s.Limiter.PackAsks(ordinary)})
			r.operations = append([][]byte{share}, encoded...)
			r.weight += len(share)
		}
	}
	sent := time.Now()
	results := s.enqueue(r, began.Add(Deadline))
	if results == nil {
		return false
	}
	for i, result := range results[len(results)-len(ops):] {
		if local {
			decided[i] = decodeResult(result, ops[i])
		} else {
			decided[i] = s.remember(ops[i], encoded[i], denial{result: result, limits: versions[i]}, sent)
		}
	}
	return true
}

func isStrict(a limiter.Ask) bool { return a.Limit.Strict && !a.Limit.Unlimited }

// partLength returns how many of the leading takes fit into one call, at least 1. A bucket grows
// with the number of nodes that use it, so the estimate uses the size of this node's copies.
func (s *Service) partLength(ops []*limiter.Operation, encoded [][]byte) int {
	n := len(ops)
	for ; n > 1; n = (n + 1) / 2 {
		asks := asksOf(ops[:n])
		size := len(s.Limiter.PackAsks(asks)) + askOverhead*len(asks)
		for _, op := range encoded[:n] {
			size += 2 * len(op) // the key can appear twice in the response: in a new bucket, and in a new lockout
		}
		if size <= maxPart {
			break
		}
	}
	return n
}

func asksOf(ops []*limiter.Operation) []limiter.Ask {
	asks := make([]limiter.Ask, 0, len(ops))
	for _, op := range ops {
		asks = append(asks, op.Asks...)
	}
	return asks
}
