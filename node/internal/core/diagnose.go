package core

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/diagnostics/status"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/strict/group"
	"github.com/openclaw/edge/node/internal/strict/stream"
)

// This file gathers the facts for package findings, which has the words.

const diagnoseEvery = time.Second

// memberFacts returns the node's readiness and what gossip knows of the members. It takes no lock
// of the node's other parts.
func (n *Node) memberFacts() *findings.State {
	v, a := n.gossip.View(), n.refill.State.Load()
	s := &findings.State{
		Node: n.cfg.Node, WaitsFor: n.life.waitsFor(v), Lease: n.cfg.Lease, Paused: n.pauses.recent(time.Now()),
		Majority: a.Majority, StopsRefill: n.lacksMajority(), WantedVoters: n.membership.Voters(), OtherKey: n.gossip.OtherKey(),
		Gossip: n.gossipListener(), TooOld: v.TooOld,
		IsStalled: n.life.status().Data() == lifecycle.Stalled, IsReceiving: isReceiving(v),
	}
	switch s.WaitsFor {
	case lifecycle.Stores:
		s.Detail = n.restoreProgress()
	case lifecycle.PeerData:
		s.Detail = syncProgress(v.Load)
	case lifecycle.Admission:
		s.Detail = v.PhaseNote
	case lifecycle.Limits:
		s.Detail = fmt.Sprint(n.CannotObey())
	}
	for i := range v.Members {
		m := &v.Members[i]
		state := "unreachable"
		if a.Reaches(m.Node) {
			state = "alive"
		}
		wanted := n.refill.VotersOf(m.Node)
		if m.Node == v.Self {
			wanted = n.membership.Voters()
		}
		member := api.Member{
			Node: m.Node, Region: m.Region, Address: m.Addr, State: state, Stopped: a.HasEnded(m.Node),
			Voter: a.HasVote(m.Node), NeverVotes: m.NonVoter, WantedVoters: wanted,
			LagMS: milliseconds(reportedLag(m)), RTTMS: milliseconds(m.RTT), ClockSkewMS: milliseconds(m.Skew), Version: m.Version, Syncing: m.IsSyncing,
		}
		s.Members = append(s.Members, findings.Member{
			Member: member, Linked: a.HasLinkTo(m.Node), NeverReached: m.ProvenAt.IsZero(), Replaced: a.IsReplaced(m.Node), Demoted: a.IsDemoted(m.Node),
			Memory: parseMemoryMetadata(n.gossip.Metadata(*m)), Revision: parseRevisionMetadata(n.gossip.Metadata(*m)),
		})
	}
	return s
}

// revisionWord precedes Server.Revision in gossip's metadata.
const revisionWord = " revision="

// metadata implements gossip.Config.Metadata.
func (n *Node) metadata() string {
	if revision := n.server.Revision(); revision != "" {
		return n.memoryMetadata() + revisionWord + revision
	}
	return n.memoryMetadata()
}

func parseRevisionMetadata(metadata string) findings.Revision {
	_, rest, _ := strings.Cut(metadata, revisionWord)
	revision, _, _ := strings.Cut(rest, " ")
	return findings.ParseRevision(revision)
}

var linkFaults = map[stream.Fault]findings.Fault{stream.Blocked: findings.TCPBlocked, stream.Stalls: findings.TCPStalls}

// facts returns everything that a diagnosis needs.
func (n *Node) facts() *findings.State {
	s := n.memberFacts()
	for _, h := range n.hearings() {
		for _, to := range h.Misses {
			s.Broken = append(s.Broken, findings.Link{From: h.Node, To: to, Fault: findings.NoUDP})
		}
	}
	handedOver := map[string]bool{}
	for _, m := range n.gossip.View().Members {
		handedOver[m.Node] = n.storage.HasHandedOver(m)
	}
	health := n.strict.Health()
	for i := range s.Members {
		m := &s.Members[i]
		h := health[m.Node]
		m.Disk = h.Disk
		m.HandedOver = handedOver[m.Node]
		m.InLog, m.NoLog = h.Votes, h.LacksLog
		for _, to := range slices.Sorted(maps.Keys(h.Streams)) {
			s.Broken = append(s.Broken, findings.Link{From: m.Node, To: to, Fault: linkFaults[h.Streams[to]]})
		}
	}
	s.Outage = outageFacts(n.strict.Outage())

	stats := n.storage.Stats()
	for _, store := range stats.Stores {
		s.StoreErrors = append(s.StoreErrors, store.Error)
	}
	s.Stores, s.UsesFallback = n.storeHealth(stats), stats.FallbackActive()
	if n.storage.Enabled() {
		s.SnapshotEvery = n.cfg.Persist.SnapshotEvery
	}
	if !stats.LastSnapshot.IsZero() {
		s.SnapshotAge = max(time.Nanosecond, time.Since(stats.LastSnapshot))
	}
	if !stats.LastOnDisk.IsZero() {
		s.DiskAge = max(time.Nanosecond, time.Since(stats.LastOnDisk))
	}
	s.Gap = n.life.reportedGap()
	s.UnknownWriters = n.storage.UnknownWriters(stats)

	s.Shortage = n.shortage()

	s.Join, s.Obstacles = n.gossip.Seeds(), n.gossip.Obstacles()
	if !s.Majority || len(s.Broken) > 0 {
		s.LostAddress = n.gossip.LostAddress()
	}
	s.Cluster, s.Advertise = n.cfg.Cluster, n.cfg.Advertise
	s.Rejected = n.Limiter.Rejections().Causes()
	n.server.Describe(s)
	s.FileRejected = n.judge.Fault() != ""
	s.WithholdsLimits = n.judge.WithholdsLimits()
	s.HasJWTProblems = len(n.tokens.Problems()) > 0
	s.RefillPaused, s.Failover = n.refill.Paused.Load(), n.Failover()
	s.HasBackups = n.backupLimits() > 0
	for _, l := range n.InForce().All {
		if n.Drift(l.Name) {
			s.Drift = append(s.Drift, l.Name)
		}
		if deniesWhenFull(l) && isBounded(l) {
			s.Denying = append(s.Denying, l.Name)
		}
	}
	return s
}

func (n *Node) newStatus() *status.Service {
	return &status.Service{
		Node: n.cfg.Node, Members: n.members, Call: n.gossip.Call,
		Findings: func() []api.Finding { return n.findings.Findings(time.Now(), n.facts()) },
		Stopped:  func(node string) bool { return n.refill.State.Load().HasEnded(node) },
	}
}

// tickRejections compares rejected requests with the decisions that the limiter counts anyway.
func (n *Node) tickRejections() {
	limiter := n.Limiter
	limiter.Rejections().Tick(func() (decided uint64) {
		tallies, _, _ := limiter.Store().Tallies(n.InForce())
		for i := range tallies {
			decided += tallies[i][store.Allowed] + tallies[i][store.Denied]
		}
		return decided
	})
}

// backupLimits counts the limits that have a backup.
func (n *Node) backupLimits() (count int) {
	for _, l := range n.InForce().All {
		if l.Backup != nil {
			count++
		}
	}
	return count
}

func outageFacts(o *group.Outage) *findings.Outage {
	if o == nil {
		return nil
	}
	return &findings.Outage{Cause: o.Cause, Absent: o.Absent, IsDelayed: o.IsDelayed}
}

// pauses notices that the process did not run, from the gaps between ticks. Afterwards every peer
// looks silent, although none is at fault.
type pauses struct {
	lease time.Duration
	last  atomic.Pointer[tickRecord]
}

type tickRecord struct {
	due     time.Time     // when the next tick is expected
	pause   time.Duration // the length of the latest pause
	resumed time.Time     // its end
}

// tick records a tick, after which the next one is due in step.
func (p *pauses) tick(now time.Time, step time.Duration) {
	next := p.at(now)
	next.due = now.Add(step)
	p.last.Store(&next)
}

// at returns the record as a tick would find it. After a pause, other goroutines may run before the
// first tick.
func (p *pauses) at(now time.Time) tickRecord {
	r := p.last.Load()
	switch {
	case r == nil:
		return tickRecord{}
	case now.Sub(r.due) > p.lease/2:
		return tickRecord{pause: now.Sub(r.due), resumed: now}
	}
	return *r
}

// recent returns the length of a pause that has ended too recently for all peers to have responded,
// or 0.
func (p *pauses) recent(now time.Time) time.Duration {
	if r := p.at(now); now.Sub(r.resumed) < 2*p.lease {
		return r.pause
	}
	return 0
}

// firstStrictObstacle names the nodes for which the cluster's first strict limit will wait, or
// returns "".
func (n *Node) firstStrictObstacle() string {
	if !n.HasStrict() {
		return ""
	}
	s := n.memberFacts()
	s.Outage = outageFacts(n.strict.FirstLogWaitsFor())
	return findings.StrictUnavailable(s)
}

// deniesWhenFull reports whether a limit denies requests for new keys once it is at max_buckets.
func deniesWhenFull(l *limit.Limit) bool { return l.DeniesNewKeys() && !l.Shadow && !l.InFlight }
