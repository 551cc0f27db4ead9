package core

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"fmt"
	"log/slog"
	"maps"
	"math"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/gossip/protocol"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/completeness"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/decision/headers"
	"github.com/openclaw/edge/node/internal/decision/inbound"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/frontend/embedded"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/membership"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/request/netset"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/store/history"
	"github.com/openclaw/edge/node/internal/strict"
	"github.com/openclaw/edge/node/internal/strict/accountlog"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// Options are what a node is built with, besides its config.
type Options struct {
	Version string // of the program, for the metrics

	// Seed, unless it is nil, fixes the node's writer ID and the hash of its keys, for a test. Those
	// decide when it saves, gossips and sweeps, and what it evicts. Each start needs another seed.
	Seed *uint64
}

// New returns a node for a configuration. It opens and starts nothing.
//
// Each part is built from those before it:
//
//	gossip          members, and calls to them
//	strict          the coordinator of strict limits
//	customers       plans, blocks and top-ups
//	history         earlier sets of limits
//	limiter         limits and buckets
//	ratings         votes, which take from a limit
//	reservations    estimates, which take from limits
//	committer       the journal for all of the above
//	services        decisions and accounts, which the front ends call
//	storage         snapshots of the data
//	files           the saved clock, votes and limits
//	membership      leaving and evicting
//	completeness    whether an export has all data
//	webhooks        usage events
//	waits           queues for shared limits
//	denials         who is denied
//	status          the findings of all members
//	judge           the verdict on a config file
//	server          listeners and reloads
//
// Gossip and strict must exist before the data that they work on, so the last step attaches that
// data to them.
func (o Options) New(cfg config.Config) (*Node, error) {
	if o.Seed != nil {
		n, err := o.assemble(cfg, uint32(*o.Seed))
		if err == nil {
			n.Limiter.Store().FixHash(*o.Seed)
		}
		return n, err
	}
	var random [4]byte
	rand.Read(random[:]) // never fails
	return o.assemble(cfg, binary.BigEndian.Uint32(random[:]))
}

// assemble implements New. The parameter run tells this run of the node from all its others.
func (o Options) assemble(cfg config.Config, run uint32) (*Node, error) {
	if err := cfg.Check(); err != nil {
		return nil, fmt.Errorf("node: %w", err)
	}
	n := newNode(withDefaults(cfg), run)
	n.version = o.Version
	state, handlers := new(gossipState), map[gossip.Method]gossip.Handler{}
	if err := n.newGossip(state, handlers); err != nil {
		return nil, fmt.Errorf("node: %w", err)
	}
	n.strict = strict.New(strict.Config{
		Node: cfg.Node, Writer: uint64(n.writer), NonVoter: cfg.NoVote, Isolated: n.isolated(), Peers: n.gossip, Refill: n.refill,
		Round: n.cfg.RoundRegion, Log: n.log,
		Unread: func(local bool) []string { return n.storage.Unread(local) }, // the storage is created later
	})
	if err := n.newCollections(); err != nil {
		return nil, fmt.Errorf("node: %w", err)
	}
	n.Limiter.SetProxies(cfg.TrustedProxies)
	n.Limiter.Store().SetBudget(n.memory)
	n.Limiter.Store().SetReserved(n.Reservations.IsReserved)
	n.start = n.Limiter.StartGate()
	if n.decisionsAwaitStart() {
		n.start.Close(n.log)
	}
	n.committer = n.newCommitter()
	n.newStrictStorage()
	n.decisions = decision.Service{Limiter: n.Limiter, Reservations: n.Reservations, Start: n.start}
	n.API = embedded.API{
		Decisions: &n.decisions, Caller: &audit.Caller{Log: n.audit, Via: "go", Credential: "none"}, Log: n.log,
		Trust:   inbound.Trust{Proxies: n.cfg.TrustedProxies, Tokens: n.tokens},
		Headers: headers.Options{Legacy: cfg.LegacyHeaders, UnixReset: cfg.UnixReset, Limiter: n.Limiter},
	}
	n.accounts = &account.Service{
		Limiter: n.Limiter, Customers: n.customers, Reservations: n.Reservations, Commit: n.committer.Commit,
		HasMajority:   n.committer.HasMajority,
		Fetch:         n.fetchAccounts,
		RefillPeers:   n.refillPeers,
		Starting:      func() bool { return n.gossip.Addr() != "" && !n.life.caughtUp() },
		LacksMajority: n.lacksMajority,
	}
	accountLog := accountlog.New(accountlog.Config{Accounts: n.accounts, Strict: n.strict})
	n.accounts.UseLog(accountLog)
	handlers[peerapi.MethodAccountWrite] = accountLog.Answer
	n.storage = n.newStorage()
	n.files = n.newFiles()
	*n.membership = membership.Service{
		Settings: &n.cfg, Writer: uint64(n.writer), Isolated: n.isolated(), Status: n.life.status, Wall: n.wallNow,
		Gossip: n.gossip, Refill: n.refill, Limiter: n.Limiter, Strict: n.strict, Storage: n.storage, Log: n.log,
	}
	n.membership.SetVoters(cfg.WantedVoters())
	n.completeness = &completeness.Service{
		Settings: &n.cfg, Gossip: n.gossip, Refill: n.refill, Limiter: n.Limiter, Strict: n.strict, Storage: n.storage,
		Status: n.life.status, CompleteFor: n.life.completeFor,
	}
	n.webhooks = n.newWebhooks()
	n.waits = n.newWaits()
	n.denials = n.newDenials()
	n.status = n.newStatus()

	n.strict.Attach(strict.Data{
		Limiter: n.Limiter, Reservations: n.Reservations, Journal: n.committer, Store: n.logStore, Copier: n.copier,
		MergeAccounts: accountLog.Merge,
	})
	*state = newGossipState(n.replicated())
	maps.Copy(handlers, n.handlers())

	n.counts = newCounts(n)
	n.judge = n.newJudge()
	n.server = n.newServer()
	n.warnOfOpenGossip()
	if action := findings.LoopbackGossip(n.gossipListener(), n.cfg.Join); action != "" {
		n.log.Warn("this node cannot join other machines; " + action)
	}
	return n, nil
}

// withDefaults fills in the settings that a program which embeds a node may leave unset.
func withDefaults(cfg config.Config) config.Config {
	defaults := config.Default()
	cfg.Logger = cmp.Or(cfg.Logger, slog.Default())
	cfg.TrustedProxies = netset.Merge(cfg.TrustedProxies)
	cfg.RoundRegion = cmp.Or(cfg.RoundRegion, defaults.RoundRegion)
	cfg.RoundWAN = cmp.Or(cfg.RoundWAN, defaults.RoundWAN)
	cfg.Lease = cmp.Or(cfg.Lease, defaults.Lease)
	cfg.Persist.SnapshotEvery = cmp.Or(cfg.Persist.SnapshotEvery, defaults.Persist.SnapshotEvery)
	cfg.Persist.ReconcileEvery = cmp.Or(cfg.Persist.ReconcileEvery, defaults.Persist.ReconcileEvery)
	return cfg
}

// newNode returns a node with the parts that depend only on the configuration.
func newNode(cfg config.Config, run uint32) *Node {
	n := &Node{cfg: cfg, log: cfg.Logger.With("node", cfg.Node), writer: newWriter(&cfg, run)}
	threeRounds := 3 * max(cfg.RoundRegion, cfg.RoundWAN)
	n.refill = refill.New(refill.Config{
		Lease: cfg.Lease, MaxExtrapolation: max(cfg.MaxExtrapolation, min(cfg.Lease, threeRounds)),
		MaxInterpolation: 5 * limit.Tick, // ticks are late on a busy machine
	})
	n.life = newLifeCycle(n)
	n.membership = new(membership.Service) // gossip needs its methods; New sets its fields
	n.memory = memory.NewBudget(cfg.MaxMemory, n.measure)
	if limit := n.memory.Max(); limit < cfg.MaxMemory && cfg.MaxMemory != math.MaxInt64 {
		n.log.Warn("--max-memory exceeds the limit of the container, unit or machine, so that limit applies instead",
			"max_memory_mib", cfg.MaxMemory>>20, "limit_mib", limit>>20)
	}
	n.dropped = dropped.New(n.log)
	n.audit = audit.New(n.log)
	n.findings = findings.NewTracker(n.log)
	n.pauses.lease = cfg.Lease
	n.tokens = jwt.New(n.log)
	n.tokens.Configure(cfg.JWT)
	return n
}

// newWriter returns the identity of this run of the node.
func newWriter(cfg *config.Config, run uint32) crdt.Writer {
	w := crdt.NewWriter(cfg.Node, run)
	if cfg.NoVote {
		return crdt.Writer(gossip.NonVoterWriter(cfg.Node, uint32(w)))
	}
	return w
}

// newGossip creates the gossip layer. The caller may fill in state and handlers afterwards, because
// gossip reads them only once it runs.
func (n *Node) newGossip(state *gossipState, handlers map[gossip.Method]gossip.Handler) (err error) {
	cfg := &n.cfg
	transport := cfg.Transport
	if n.isolated() {
		transport = new(memberlist.MockNetwork).NewTransport(cfg.Node)
	}
	n.gossip, err = gossip.New(gossip.Config{
		Protocol: gossip.Protocol{
			Cluster: cfg.Cluster, Node: cfg.Node, Region: cfg.Region, Writer: uint64(n.writer),
			RoundRegion: cfg.RoundRegion, RoundWAN: cfg.RoundWAN, Lease: cfg.Lease,
			MaxSilence: n.refill.MaxExtrapolation, WallAhead: cfg.WallAhead, State: state,
			Rejoin: n.membership.Rejoin, Data: n.life.offer,
			Stores: func() (all, unread protocol.Stores) { return n.storage.SharedStores() }, // the storage is created later
		},
		Bind: cfg.Gossip, Advertise: cfg.Advertise, Seeds: cfg.Join, Keys: cfg.GossipKeys, Encryption: cfg.GossipEncryption,
		RosterFile: cfg.DataFile("roster"), Transport: transport, Logger: n.log, Handlers: handlers,
		Voters: n.membership.Voters, AwaitAdvertise: cfg.AwaitAdvertise,
		Metadata: n.metadata,
	})
	return err
}

// newCollections creates the replicated data.
//
// Some callbacks refer to a part that is created later. The
// customers need the time of day, which the limiter owns, and the limiter's Config needs
// information that only the reservations have.
func (n *Node) newCollections() (err error) {
	now := func() time.Time { return n.Limiter.Now() }
	freedBy := func(l *limiter.Limit, key string, tokens int64) (time.Time, bool) {
		return n.Reservations.FreedBy(l, key, tokens)
	}
	eachRunning := func(visit func(string, string, int64)) { n.Reservations.EachRunningKey(visit) }

	cfg := &n.cfg
	quiet := 10*cfg.RoundWAN + cfg.MaxExtrapolation // the time that a change needs to reach every node
	n.customers = plan.New(plan.Config{
		Now: now, Local: n.refill.Local.Load, Quiet: quiet, Logger: n.log, Dropped: n.dropped, Acknowledged: n.membership.Acknowledged,
		Steady: func(least crdt.Instant) crdt.Instant {
			if least == 0 && n.KnowsTime() { // the reading dates an erasure, which must cover the usage of this node's downtime
				n.refill.StartSteady(n.Now())
			}
			n.refill.SetSteady(least)
			n.refill.SteadyNow()
			return crdt.Instant(n.refill.Steady.Load()) // unlike the result of SteadyNow, this value stands still while refill is paused
		},
		OnlyHashed: func(key string) bool { return account.OnlyHashed(n.accounts, key) },
	})
	n.history = history.New(n.log, func() time.Time { return n.Limiter.ChangeTime() })
	n.history.Grantees = n.customers.GrantedKeys
	n.history.Inventory = n.inventory
	n.Limiter, err = limiter.New(limiter.Config{
		Node: cfg.Node, Writer: n.writer, Limits: cfg.Limits, Version: cfg.LimitsVersion, Customers: n.customers, Coordinator: n.strict,
		Refill: n.refill, Wall: n.wallNow, View: n.gossip.View, VersionKnown: n.gossip.VersionKnown,
		Lease: cfg.Lease, MaxExtrapolation: cfg.MaxExtrapolation, Quiet: quiet, Logger: n.log, Dropped: n.dropped,
		Applied: n.limitsApplied, Previous: n.history.Previous, FreedBy: freedBy, EachRunningKey: eachRunning,
		Denied: n.noteDenial,
	})
	if err != nil {
		return err
	}
	n.Ratings = rating.New(rating.Config{
		Limit: cfg.RatingsLimit, Takes: n.Limiter, Refill: n.refill, Writer: n.writer, Wall: n.wallNow, Quiet: quiet, Dropped: n.dropped,
	})
	n.Reservations = reserve.New(reserve.Config{
		Cluster: cfg.Cluster, Node: cfg.Node, Writer: n.writer, Takes: n.Limiter, Refill: n.refill, Quiet: quiet,
		Wall: n.Limiter.Now, Precise: n.Limiter.PreciseTime,
		Settled: n.life.caughtUp, View: n.gossip.View, Confirm: n.confirmLack, CountedAt: n.history.CountedAt, WasCounted: n.history.WasCounted, Dropped: n.dropped,
		IsSetAside: n.history.IsSetAside, EditedAt: n.history.EditedAt, WindowAt: n.history.WindowAt,
		Journal: n.strict.JournalParts, Commit: n.strict.CommitParts, TookOver: n.history.TookOver,
		HasMajority: func(ctx context.Context) bool { return n.committer.HasMajority(ctx) }, // the committer is created later
	})
	return nil
}

// limitsApplied is called with each set of limits that the limiter applies.
func (n *Node) limitsApplied(set *crdt.Set) {
	n.history.Applied(set)
	n.keepShortenedWindows()
	n.tokens.SetLimits(set.Limits)
	n.customers.RequestPurge() // a changed key setting may map existing buckets to an erased customer again
	n.strict.Wake()
}

func (n *Node) keepShortenedWindows() {
	if n.Limiter != nil && n.CaughtUp() { // the first limits are applied while the limiter is being built
		n.Limiter.Store().KeepShortenedWindows(n.history.KeptUntil)
	}
}

func (n *Node) members() []gossip.Member { return n.gossip.View().Members }

// confirmLack returns nil if a member confirms that it does not have a reservation.
func (n *Node) confirmLack(ctx context.Context, member gossip.Member, id string) error {
	_, err := n.gossip.Call(ctx, member, peerapi.MethodConfirmLack, []byte(id))
	return err
}

// handlers returns the handlers for the gossip calls that this node answers.
func (n *Node) handlers() map[gossip.Method]gossip.Handler {
	all := n.strict.Handlers()
	maps.Copy(all, n.copier.Handlers())
	maps.Copy(all, n.membership.Handlers())
	maps.Copy(all, n.completeness.Handlers())
	all[peerapi.MethodRelayCommit] = n.answerRelayCommit
	all[peerapi.MethodAccounts] = n.answerAccounts
	all[peerapi.MethodRefill] = n.answerRefill
	all[peerapi.MethodCommit] = n.committer.Receive
	all[peerapi.MethodConfirmLack] = func(id []byte) ([]byte, error) { return nil, n.ConfirmLack(string(id)) }
	all[peerapi.MethodSendsWebhooks] = n.webhooks.Answer
	all[peerapi.MethodWait] = n.waits.Receive
	all[peerapi.MethodDenials] = n.denials.Answer
	all[peerapi.MethodDiscards] = n.Limiter.Agreement().AnswerDiscards
	all[peerapi.MethodFindings] = n.status.Answer
	all[peerapi.MethodMemoryHistory] = func([]byte) ([]byte, error) { return n.memory.SaveState(), nil }
	all[peerapi.MethodWillSave] = n.storage.AnswerWillSave
	return all
}

// gossipListener returns the configured address of gossip, or "" if it does not use sockets.
func (n *Node) gossipListener() string {
	if n.cfg.Transport != nil {
		return ""
	}
	return n.cfg.Gossip
}

func (n *Node) warnOfOpenGossip() {
	switch e := n.cfg.GossipEncryption; {
	case n.cfg.OpenGossip():
		n.log.Warn("--insecure: anyone who can reach the gossip port can join the cluster and change any limit", "gossip", n.cfg.Gossip)
	case e == gossip.Accept:
		n.log.Warn("outgoing gossip is not encrypted yet; once all nodes run this config, set gossip.encryption: send")
	case e == gossip.Send:
		n.log.Warn("unencrypted gossip is still accepted from any sender; once all nodes run this config, remove gossip.encryption")
	}
}
