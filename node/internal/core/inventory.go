package core

import (
	"strings"

	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/settings/datachange"
)

// inventory returns the limits, keys and plans that have customer data, or nil if there may be data
// that this node has not seen.
func (n *Node) inventory() *datachange.Inventory {
	limits, complete := n.Limiter.Store().LimitsWithBuckets()
	if !complete || !n.hasAllData() {
		return nil
	}
	data := &datachange.Inventory{Limits: limits, Keys: map[string]bool{}, Plans: map[string]bool{}}
	n.Reservations.EachRunningKey(func(limit, _ string, _ int64) { data.Limits[limit] = true })
	n.customers.Select(0, 1, func(a *ledger.Account) bool {
		key, _, _ := strings.Cut(a.Name, "=")
		data.Keys[strings.ToLower(key)] = true
		if a.Plan.Value != "" {
			data.Plans[a.Plan.Value] = true
		}
		for _, o := range a.Overrides {
			if o.IsSet() {
				data.Limits[o.Limit] = true
			}
		}
		return false // selecting nothing visits every account
	})
	return data
}

// hasAllData reports whether the node has read all its stores, and has the data of all its peers.
// That is never so while it joins a cluster, because it ignores the buckets of limits that its own
// file has removed.
func (n *Node) hasAllData() bool {
	stored := n.storage.Stats()
	if len(stored.Unread) > 0 || stored.Restored.SetAside > 0 {
		return false
	}
	v := n.gossip.View()
	isAlone := len(v.Known) <= 1 && len(n.cfg.Join) == 0
	return isAlone || !v.AwaitsSync && n.Limiter.Store().ReachedAllFor() > n.customers.Quiet
}
