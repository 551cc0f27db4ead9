// Package preview counts the keys that keep or lose their data under an edit of the limits. The
// same figures answer POST /-/preview, and decide whether a file is rejected.
//
// It changes no data. It visits each bucket, top-up and account once, holds no lock for more than a
// few hundred of them, and needs memory only for each limit.
package preview

import (
	"fmt"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/settings/datachange"
	"github.com/openclaw/edge/node/internal/store"
)

// Counter measures edits against the data of a node. It is safe for concurrent use.
type Counter struct {
	Store       *store.Store
	Customers   *plan.Customers
	EachRunning func(visit func(limit, key string, calls int64)) // see reserve.Reservations.EachRunningKey

	mu sync.Mutex // allows one count at a time, which bounds the load on takes
}

// count is the state of one call of Count.
type count struct {
	*Counter
	before, after *limit.InForce
	rows          map[string]*row // by limit name
}

// row is one limit with its figures.
type row struct {
	api.LimitPreview
	edit      *datachange.Edit
	was, next *limit.Limit // next is nil if the limit is removed
}

// Count returns the figures of each edit, in the same order. The edits are from before to after.
func (c *Counter) Count(before, after *crdt.Set, edits []datachange.Edit) (figures []api.LimitPreview, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n := &count{Counter: c, rows: map[string]*row{}}
	if n.before, err = c.Store.Build(before); err != nil {
		return nil, err
	}
	if n.after, err = c.Store.Build(after); err != nil {
		return nil, err
	}
	for i := range edits {
		name := edits[i].Old.Name
		n.rows[name] = &row{api.LimitPreview{Name: name}, &edits[i], n.before.Find(name), n.after.Find(name)}
	}
	n.countBuckets()
	n.countRunning()
	n.countGrants()
	n.countAccounts()
	for i := range edits {
		r := n.rows[edits[i].Old.Name]
		r.noteFull()
		figures = append(figures, r.LimitPreview)
	}
	return figures, nil
}

// noteFull says so if a lower max_buckets leaves no room for new keys.
func (r *row) noteFull() {
	if r.next == nil || r.next.Series != r.was.Series || r.next.MaxBuckets >= r.was.MaxBuckets {
		return
	}
	held, effect := r.was.Held.Load(), "evict others or share overflow buckets"
	if r.next.DeniesNewKeys() {
		effect = "are denied"
	}
	if held >= int64(r.next.MaxBuckets) {
		r.Changes = []string{fmt.Sprintf("it is full at once, with %d buckets, so new keys %s", held, effect)}
	}
}

// keeps reports whether a bucket of the window of l, which is r.was or its previous window, counts
// at least as long after the edit.
func (r *row) keeps(l *limit.Limit, key string) bool {
	if !r.edit.KeepsAmounts() || !r.edit.KeepsKey(l.Shown(key)) {
		return false
	}
	if l.Window == crdt.NoWindow {
		return r.next.Series == l.Series
	}
	to := r.next.Holding(l.First)
	return to != nil && to.Series == l.Series && !to.End().Before(l.End())
}

func (n *count) countBuckets() {
	bySeries := map[uint32]*row{}
	for _, r := range n.rows {
		for _, l := range []*limit.Limit{r.was, r.was.Previous()} {
			if l != nil && l.Held.Load() > 0 {
				bySeries[l.Series] = r
			}
		}
	}
	if len(bySeries) == 0 {
		return
	}
	n.Store.Each(n.Store.CaughtUp(), func(h *store.Handle) {
		if r := bySeries[h.Limit.Series]; r != nil && !limit.IsOverflow(h.Key()) {
			n.countBucket(r, h)
		}
	})
}

func (n *count) countBucket(r *row, h *store.Handle) {
	key := h.Key()
	isUsed := h.UsedAt(&h.Limit.Definition, h.Limit.Reading()) > 0
	if h.Limit.Series != r.was.Series {
		if isUsed {
			r.PreviousUsage.Add(r.keeps(r.was.Previous(), key))
		}
		return
	}
	if h.ToppedUp() > 0 && n.Customers.Granted(r.Name, key, r.was.First) == 0 { // countGrants has the others
		r.Credits.Add(r.keeps(r.was, key))
	}
	if !isUsed {
		return
	}
	r.Usage.Add(r.keeps(r.was, key))
	if r.next != nil && denies(n.after, r.next, h, r.edit.KeepsKey(r.was.Shown(key))) && !denies(n.before, r.was, h, true) {
		r.Denied++
	}
}

// denies reports whether l, a limit of f, and the quotas that follow it lack a token for the
// customer of an open bucket. Unless keepsKey is set, the customer gets other buckets, which are new.
func denies(f *limit.InForce, l *limit.Limit, h *store.Handle, keepsKey bool) bool {
	key := l.Stored(h.Key())
	var room [crdt.MaxChain]*limit.Limit
	for _, link := range f.AppendChain(room[:0], l) {
		var fresh crdt.Bucket
		b := h.Sibling(link.Series)
		if b == nil || !keepsKey {
			b = &fresh
		}
		own, isBlocked := link.Of(key, b, new(limit.Customer))
		if isBlocked {
			return true
		}
		refilledBy := own
		if b == h.Bucket {
			refilledBy = h.Limit // a new rate applies only from the edit on
		}
		hasToken := own.Effective()-b.UsedAt(&refilledBy.Definition, refilledBy.Reading()) >= crdt.Token
		if hasToken || own.Shadow || own.Exempts(key) {
			return false
		}
	}
	return true
}

// countRunning counts the keys of concurrency limits, which have no buckets.
func (n *count) countRunning() {
	isFull := func(l *limit.Limit, key string, calls int64) bool {
		return !l.Shadow && calls >= l.For(key).Capacity.Whole()
	}
	n.EachRunning(func(name, key string, calls int64) {
		r := n.rows[name]
		if r == nil || !r.was.InFlight {
			return
		}
		isKept := r.edit.KeepsAmounts() && r.edit.KeepsKey(key)
		r.Usage.Add(isKept)
		if isKept && isFull(r.next, key, calls) && !isFull(r.was, key, calls) {
			r.Denied++
		}
	})
}

func (n *count) countGrants() {
	n.Customers.EachGranted(func(name, key string, window uint32) {
		if r := n.rows[name]; r != nil && r.was.Window != crdt.NoWindow && window == r.was.First {
			r.Credits.Add(r.keeps(r.was, key))
		}
	})
}

// keyName collects the accounts of one key name, such as org. The limits whose edits leave those
// accounts alone share one count, so that a thousand limits do not multiply the work.
type keyName struct {
	changed, unchanged []*row
	plans, blocks      api.Kept // of the unchanged
}

func (n *count) countAccounts() {
	names := map[string]*keyName{}
	for _, r := range n.rows {
		for _, name := range r.was.Keys {
			name = strings.ToLower(name)
			if names[name] == nil {
				names[name] = new(keyName)
			}
			k := names[name]
			if r.edit.AffectsAccounts() {
				k.changed = append(k.changed, r)
			} else {
				k.unchanged = append(k.unchanged, r)
			}
		}
	}
	n.Customers.Select(0, 1, func(a *ledger.Account) bool {
		name, _, _ := strings.Cut(a.Name, "=")
		if k := names[strings.ToLower(name)]; k != nil {
			n.countAccount(k, a)
		}
		return false // selecting nothing visits every account
	})
	for _, k := range names {
		for _, r := range k.unchanged {
			r.Plans = api.Kept{Keep: r.Plans.Keep + k.plans.Keep, Lose: r.Plans.Lose + k.plans.Lose}
			r.Blocks.Keep += k.blocks.Keep
		}
	}
}

func (n *count) countAccount(k *keyName, a *ledger.Account) {
	name, value, _ := strings.Cut(a.Name, "=")
	_, hasPlan := slices.BinarySearch(n.before.Plans, a.Plan.Value)
	_, planRemains := slices.BinarySearch(n.after.Plans, a.Plan.Value)
	add := func(plans, blocks *api.Kept, keepsPlan, keepsBlock bool) {
		if hasPlan {
			plans.Add(keepsPlan && planRemains)
		}
		if a.Block.Value != "" {
			blocks.Add(keepsBlock)
		}
	}
	add(&k.plans, &k.blocks, true, true)
	for _, r := range k.changed {
		keepsPlan, keepsBlock := r.edit.KeepsAccount(name, value)
		add(&r.Plans, &r.Blocks, keepsPlan, keepsBlock)
	}
	for _, o := range a.Overrides {
		r := n.rows[o.Limit]
		if r == nil || !o.IsSet() || !slices.ContainsFunc(r.was.Keys, func(own string) bool { return strings.EqualFold(own, name) }) {
			continue
		}
		isFound, _ := r.edit.KeepsAccount(name, value)
		r.Overrides.Add(isFound && r.edit.KeepsUnit())
	}
}
