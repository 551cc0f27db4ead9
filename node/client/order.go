package client

import (
	"cmp"
	"iter"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"
)

// This file orders the nodes for a call. See "Choosing a node" in DESIGN.md.

// The ranks of nodes. A call asks the lowest first.
const (
	rankHome = iota // it has the call's record
	rankReady
	rankUnready
	rankAvoided
)

// inOrder yields nodes by rank, and whether the call must require readiness. A node that turns out
// to be unready is yielded again, without that.
func (c *Client) inOrder(nodes []*node, rank func(*node) int) iter.Seq2[*node, bool] {
	return func(yield func(*node, bool) bool) {
		c.keepMonitoring()
		var declined []*node
		for left := slices.Clone(nodes); len(left) > 0; {
			n := slices.MinFunc(left, func(a, b *node) int { return rank(a) - rank(b) })
			lastResort := n.isUnready() || slices.Contains(declined, n)
			requireReady := len(c.nodes) > 1 && rank(n) != rankHome && !lastResort
			if !yield(n, requireReady) {
				return
			}
			if requireReady && n.isUnready() {
				declined = append(declined, n)
			} else {
				left = slices.DeleteFunc(left, func(other *node) bool { return other == n })
			}
		}
	}
}

func (n *node) rank() int {
	if n.isUnready() {
		return rankUnready
	}
	return rankReady
}

func (n *node) queueRank() int {
	if n.latestFailure() != nil || n.isAvoided() {
		return rankAvoided
	}
	return n.rank()
}

// trialNode returns the one failed node that a call may try: of those before the first ready node,
// the one that has been due for longest.
func trialNode(nodes []*node) (trial *node) {
	earliest := time.Now().Add(1)
	for _, n := range nodes {
		due, failed := n.trialTime()
		if !failed && !n.isUnready() {
			break
		}
		if failed && due.Before(earliest) {
			trial, earliest = n, due
		}
	}
	return trial
}

const maxHomes = 10_000 // in each generation

// homes remembers which node has the record of each recent idempotency key or reservation.
type homes struct {
	mu           sync.Mutex // guards the rest
	newer, older map[string]*node
}

func (h *homes) get(record string) *node {
	if record == "" {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := h.newer[record]; n != nil {
		return n
	}
	return h.older[record]
}

func (h *homes) set(record string, n *node) {
	if record == "" {
		return
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.newer == nil || len(h.newer) >= maxHomes {
		h.older, h.newer = h.newer, map[string]*node{}
	}
	h.newer[record] = n
}

// noteGrant remembers n if its response says that it has applied the call.
func (c *Client) noteGrant(call call, n *node, resp *http.Response) {
	if resp.StatusCode == http.StatusOK {
		call.granter = n
		c.homes.set(call.key, n)
		if len(c.nodes) > 1 {
			exact, customer := call.takeRecords("/v1/take/")
			c.takes.set(exact, n)
			c.takes.set(customer, n)
		}
	}
}

// homeOf returns the node that has the call's record, or nil.
func (c *Client) homeOf(call call) *node {
	if record := call.record(); record != "" {
		return c.homes.get(record)
	}
	exact, customer := call.takeRecords("/v1/refund/")
	return cmp.Or(c.takes.get(exact), c.takes.get(customer))
}

const maxTakeRecord = 1024 // bytes

// takeRecords returns the names that a take shares with its refund, if the call has the given
// route. Middleware knows its takes' nodes.
func (c call) takeRecords(route string) (exact, customer string) {
	exact, ok := strings.CutPrefix(c.path, route)
	if !ok || c.description != "" || len(exact) > maxTakeRecord {
		return "", ""
	}
	customer, _, _ = strings.Cut(exact, "?")
	return exact, customer
}

// record returns the call's name in homes, or "".
func (c call) record() string {
	if c.namesReservation() {
		return reservationRecord(strings.TrimPrefix(c.path, "/v1/"+c.operation()+"/"))
	}
	return c.key
}

// reservationRecord returns the start of a reservation's ID, which renewals keep.
func reservationRecord(id string) string { return id[:strings.IndexAny(id+"?", ".?")] }

// followsUp reports whether the call concerns an earlier one. An unready node may have the only
// record of that.
func (c call) followsUp() bool {
	return c.namesReservation() || c.replayOnly || c.operation() == "refund"
}
