package core

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
)

// This file gathers the facts for lifecycle.Data, and tells gossip, callers and operators the result.

// hasLoaded reports whether lifecycle.Data is final, so that the stores need not be asked.
func (c *lifeCycle) hasLoaded() bool {
	s := c.status()
	return s.CaughtUp() && s.IsComplete() && s.Data() == lifecycle.HasData
}

// load updates the lifecycle.Data and the lifecycle.Gap. The caller holds mu.
func (c *lifeCycle) load(v *gossip.View) {
	if c.hasLoaded() && !c.status().Gap().Exists() && !v.AwaitsSync && !v.AwaitsUpgrade {
		return
	}
	stored := c.stored()
	if !stored.ReadsDisk {
		c.node.files.ResumeShares(stored.HasCopy)
	}
	c.machine.Load(stored, c.peers(v))
	c.publish()
	if c.status().IsComplete() && c.completeAt.Load() == nil {
		c.completeAt.Store(new(time.Now()))
	}
}

// completeFor returns for how long this run has had a complete copy, or 0.
func (c *lifeCycle) completeFor() time.Duration {
	if at := c.completeAt.Load(); at != nil {
		return time.Since(*at)
	}
	return 0
}

func (c *lifeCycle) isRestored() bool { return !c.node.storage.Restoring() && c.node.strict.Replayed() }

// stored returns the argument for Machine.Load.
func (c *lifeCycle) stored() lifecycle.Stored {
	s, _ := c.node.storage.Stored()
	replaysLog := !s.ReadsShared && !c.status().Reached(lifecycle.Syncing) && !c.isRestored()
	s.ReadsDisk = s.ReadsDisk || replaysLog
	return s
}

// peers returns the argument for Machine.Load.
func (c *lifeCycle) peers(v *gossip.View) lifecycle.Others {
	n := c.node
	a := n.refill.State.Load()
	mayMeetCluster := v.Founded && v.Load.Source != protocol.Delivered && !a.ReachesAll(v) // its first frames will make a sync due
	return lifecycle.Others{
		Source:      c.source(v),
		Unread:      v.Load.Unread,
		IsSearching: !n.isolated() && n.gossip.Searching() != "",
		MissesSeeds: missesSeeds(v),
		LacksVoters: c.lacksVoters(v),
		HasSynced:   v.Phase == gossip.Synced && !v.AwaitsSync && !mayMeetCluster,
		AwaitsSync:  v.AwaitsSync && !v.Founded,
		HasMajority: a.Majority,
		AreTooOld:   v.AwaitsUpgrade,
		ReachesAll:  a.Majority && a.ReachesAll(v),
	}
}

// missesSeeds implements lifecycle.Others.MissesSeeds.
func missesSeeds(v *gossip.View) bool {
	return v.Load.Source == protocol.Unreachable && len(v.Known) <= 1
}

// lacksVoters implements lifecycle.Others.LacksVoters. Members that have left or were forgotten
// count as met.
func (c *lifeCycle) lacksVoters(v *gossip.View) bool {
	met := 0
	for i := range v.Known {
		if !v.Known[i].NonVoter {
			met++
		}
	}
	return met < c.node.membership.Voters() && !c.node.isolated()
}

// source returns what the node can expect from its peers. Voters that have crashed before their
// first snapshot, and serve as a majority again, must not stop serving when a missing member returns.
func (c *lifeCycle) source(v *gossip.View) protocol.Source {
	serves := c.status().Reached(lifecycle.Serving) && c.node.refill.State.Load().Majority
	if v.Load.Source == protocol.Unreachable && serves && c.node.files.IsBriefRestart() {
		return protocol.NotNeeded
	}
	return v.Load.Source
}

// offer implements protocol.Config.Data.
func (c *lifeCycle) offer() (protocol.Data, uint64) {
	if c.hasLoaded() {
		return protocol.OwnData, 0
	}
	stored, values := c.node.storage.Stored()
	v := c.node.gossip.View()
	return c.status().Offers(stored, lifecycle.Others{LacksVoters: c.lacksVoters(v), MissesSeeds: missesSeeds(v)}), values
}

// noteBackup lets a restored backup stand in for nodes that this one has never met. It waits until
// that has taken effect, so that the snapshot of the restore counts as a copy.
func (c *lifeCycle) noteBackup() {
	c.node.storage.NoteBackup()
	if c.status().Gap().Unmet {
		time.Sleep(2 * c.step())
	}
}

// tellCallers updates the gate through which all calls pass.
func (c *lifeCycle) tellCallers() {
	s := c.status()
	missing, _ := s.Gap().Explain()
	c.node.start.Set(startup.Data{IsStarting: !s.CaughtUp(), IsLoading: s.Data() == lifecycle.Loading, Missing: missing})
}

// reportedGap returns the gap that operators are warned of. Until the start has ended, they are
// told its progress instead.
func (c *lifeCycle) reportedGap() lifecycle.Gap {
	s := c.status()
	if !s.CaughtUp() {
		return lifecycle.Gap{}
	}
	gap := s.Gap()
	if !c.node.storage.LostAt().IsZero() {
		gap.Damaged = c.node.cfg.Node
	}
	return gap
}

// isReceiving reports whether a peer is delivering what the node lacks, or what it has missed while
// it was away.
func isReceiving(v *gossip.View) bool {
	return v.Load.Source == protocol.Delivering || v.Load.IsCatchingUp
}

// isMerged returns the argument for Store.NoteMerged.
func (c *lifeCycle) isMerged(v *gossip.View) bool {
	s := c.status()
	hasData := s.CaughtUp() && !s.Gap().Exists() && !isReceiving(v)
	return hasData && c.node.refill.State.Load().Majority
}

// reportedLag returns the replication lag that operators see. A sync that advances is none, however
// long it takes.
func reportedLag(m *gossip.Member) time.Duration {
	if m.IsSyncing {
		return 0
	}
	return m.Lag
}

// restoreProgress says how far the stores have been read.
func (n *Node) restoreProgress() string {
	var parts []string
	stats := n.storage.Stats()
	for i, store := range n.storeHealth(stats) {
		switch load := stats.Stores[i].Load; {
		case load.HasEnded:
		case load.Listed == 0 && stats.Stores[i].Name == "kv" && len(n.members()) == 0: // KV's budget depends on the number of members
			parts = append(parts, "waiting to join the cluster")
		case load.Listed == 0:
			parts = append(parts, "waiting for "+store.Name)
		default:
			parts = append(parts, fmt.Sprintf("%d of %d segments from %s", load.Read, load.Listed, store.Name))
		}
	}
	if parts == nil {
		return "restoring: finishing"
	}
	return "restoring: " + strings.Join(parts, ", ")
}

// syncProgress says how far the first sync is.
func syncProgress(l protocol.Load) string {
	fetching := "fetching state from " + cmp.Or(l.From, "other members")
	switch {
	case l.Items < l.Total:
		return fmt.Sprintf("%s: %d of about %d items", fetching, l.Items, l.Total)
	case l.From != "":
		return fmt.Sprintf("%s: %d items so far", fetching, l.Items)
	}
	return fetching
}

// finishStart lets a stopping node save the usage that it has acknowledged before it caught up. The
// start ends as if its peers and shared stores had timed out, so the final snapshot is an ordinary
// one: it contains all of the disk, and replaces nothing that was not read.
func (c *lifeCycle) finishStart(ctx context.Context) {
	if !c.node.start.WasUsed() {
		return
	}
	c.node.storage.SkipShared()
	for c.node.storage.Enabled() && !c.caughtUp() && ctx.Err() == nil && !c.stored().IsDiskStuck {
		time.Sleep(c.step())
	}
}

func (c *lifeCycle) metrics() []prometheus.Collector {
	oneIf := func(holds bool) float64 {
		if holds {
			return 1
		}
		return 0
	}
	return []prometheus.Collector{
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "openclaw_loading", Help: "1 while the node loads its data, and declines calls, or while it fetches the changes that it has missed.",
		}, func() float64 { return oneIf(c.node.start.IsLoading() || c.node.gossip.View().Load.IsCatchingUp) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "openclaw_load_stalled", Help: "1 if the node's disk or a reachable member has data that the node lacks, and nothing arrives.",
		}, func() float64 { return oneIf(c.status().Data() == lifecycle.Stalled) }),
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "openclaw_data_incomplete", Help: "1 if the node has started with damaged files, or without a store or members that may have more data.",
		}, func() float64 { return oneIf(c.reportedGap().Exists()) }),
	}
}
