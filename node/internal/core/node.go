package core

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/caller/jwt"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/completeness"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/diagnostics/findings"
	"github.com/openclaw/edge/node/internal/diagnostics/status"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/frontend/embedded"
	"github.com/openclaw/edge/node/internal/lifecycle/startup"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/limiter/denials"
	"github.com/openclaw/edge/node/internal/membership"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/rating"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/reserve"
	"github.com/openclaw/edge/node/internal/server"
	"github.com/openclaw/edge/node/internal/server/reload"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/store/history"
	"github.com/openclaw/edge/node/internal/strict"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
	"github.com/openclaw/edge/node/internal/strict/statecopy"
	"github.com/openclaw/edge/node/internal/support/memory"
	"github.com/openclaw/edge/node/internal/waiting"
	"github.com/openclaw/edge/node/internal/webhook"
)

// Node is all parts of one node of a cluster. Programs see only node.Node, which forwards to it.
type Node struct {
	embedded.API // the calls of a Go program
	*limiter.Limiter
	cfg    config.Config
	log    *slog.Logger
	writer crdt.Writer
	refill *refill.Clock
	start  *startup.Gate // see isolated.go
	memory *memory.Budget

	*rating.Ratings
	*reserve.Reservations
	decisions decision.Service
	accounts  *account.Service
	customers *plan.Customers
	history   *history.History
	gossip    *gossip.Gossip
	unpacking sync.RWMutex // see replica.Config.Unpacking
	logStore  *raftlog.Store
	copier    *statecopy.Copier
	committer *durable.Committer
	strict    *strict.Service
	storage   *storage.Service
	files     *storage.Files
	webhooks  *webhook.Sender
	waits     *waiting.Service
	denials   *denials.Service
	tokens    *jwt.Verifier
	judge     *reload.Judge
	journal   *durable.Journal // nil: there is none
	audit     *audit.Log
	findings  *findings.Tracker
	status    *status.Service
	pauses    pauses
	server    *server.Server

	life         *lifeCycle
	membership   *membership.Service
	completeness *completeness.Service

	counts   *prometheus.Registry // see Metrics
	dropped  *dropped.Recorder    // one of them
	reloaded prometheus.Gauge     // one of them

	version    string       // see Options
	lastBackup atomic.Int64 // the time of the last backup, in Unix milliseconds
}

var _, _ replica.Versioned = (*limiter.Buckets)(nil), (*reserve.Items)(nil)

// replicated is all that gossip and the stores are to know, in the order of rounds and snapshots.
//
// A new kind needs a prefix that no release lists, such as "rating_accounts". Under a prefix that they do list, older nodes read every segment with
// an unknown name, log and count it as unusable, and keep a copy in their data directory, which no erasure would reach.
//
// The ID 3 is retired, and never reused: a peer may still send it, and Unpack skips it. The retired
// segments are listed in package storage.
func (n *Node) replicated() replica.Config {
	buckets := n.Limiter.Buckets()
	return replica.Config{
		Kinds: []replica.Kind{
			// Accounts come first, so that a peer knows a customer's plan or erasure before it gets the buckets.
			{ID: account.RecordsKind, Bits: plan.ItemBits, Collection: n.customers.Records(), Segments: plan.Segments, Names: "a%02d", Prefix: "rating_accounts"},
			// Snapshots store these two with their buckets, so they have no segments.
			{ID: account.ReservationsKind, Collection: n.Reservations.Items()},
			{ID: account.KeysKind, Bits: 26, Collection: reserve.Keyed{R: n.Reservations}.Items()},
			{ID: account.BucketsKind, Collection: buckets, Segments: limiter.Segments, Names: "%02d", Prefix: "rating_bucket"},
			slidingKindOf(n.Limiter),
			{ID: 2, Collection: n.Ratings.Pages(), Segments: rating.Segments, Names: "v%02d", Prefix: "rating_votes"},
		},
		Together: n.Reservations, Unpacking: &n.unpacking, Refill: n.refill, View: n.gossip.View,
	}
}

// wallNow is the wall clock that this node goes by.
func (n *Node) wallNow() time.Time { return time.Now().Add(n.cfg.WallAhead) }

// Run runs the node until ctx ends; then it stops serving, stops adding to the refill clock,
// tells its peers the last changes, leaves the cluster and returns. Nothing that it started
// is alive afterwards, except a write to a disk that hangs.
//
// A start that fails on the node's settings returns before the node contacts any other.
// A part that fails stops the others; its error is returned. So is one that says what the last snapshot could not store.
func (n *Node) Run(ctx context.Context) error {
	n.start.Set(startup.Data{IsStarting: true, IsLoading: true})
	n.start.Starting()
	defer n.start.Open()
	if err := n.cfg.CheckDataDir(); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	journalPath := n.cfg.DataFile(journalDir)
	unlock, err := lockDataDir(n.cfg.DataDir)
	if storage.IsDiskUnavailable(err) {
		n.log.Error("the data directory is unavailable, so this node runs from memory; repair the disk, then restart", "err", err)
		n.cfg.DataDir, unlock, err = "", func() {}, nil
		n.files.Stall()
	}
	if err != nil {
		return fmt.Errorf("node: %w", err)
	}
	defer unlock()
	n.files.DropStaleManifest(journalPath)
	n.tokens.Open(n.cfg.DataFile("jwks.json"))
	n.history.Open(n.cfg.DataFile("limits"))
	n.files.Keep("webhook-denials.json", n.webhooks)
	n.files.Keep("queue-pauses.json", n.waits)
	n.files.Keep("memory.json", n.memory)
	n.files.Keep("absences.json", n.membership)
	n.files.Keep("discard.json", n.Limiter.Agreement())
	saved, _ := n.history.Previous()
	if err := n.judge.Start(saved); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	var endedMS int64
	if k, ok := n.files.ReadClock(); ok {
		n.refill.Restore(k)
		saved := k.SavedMS / 1000 // a file without a horizon is from a node that forgot by the clock
		n.Reservations.RaiseHorizon(*cmp.Or(k.Horizon, &saved))
		n.Limiter.Store().RestoreSteps(k.Steps)
		endedMS = k.SavedMS
	}
	if err := n.storage.Open(); err != nil {
		return fmt.Errorf("node: %w", err)
	}
	if err := n.server.Open(); err != nil {
		n.storage.Close()
		return fmt.Errorf("node: %w", err)
	}
	defer n.server.Close()
	_, noRoster := os.Stat(n.cfg.DataFile("roster"))
	n.strict.Open(n.cfg.DataFile("term"), noRoster == nil)
	n.membership.Open(endedMS)
	if n.storage.HasJournal() {
		n.committer.Open()
		defer n.journal.Close()
		defer n.logStore.Close()
	} else {
		_, _ = n.logStore.Load(nil) // it reads nothing
	}

	err = n.life.run(ctx)
	n.storage.Close()
	if errors.Is(err, gossip.ErrForgotten) {
		return n.forgotten()
	}
	if err == nil {
		n.log.Info("stopped")
	}
	return err
}

// Start implements node.Node.Start.
func (n *Node) Start(ctx context.Context) (stopped <-chan error, err error) {
	started, ended := make(chan struct{}), make(chan error, 1)
	callback := n.cfg.Started
	n.cfg.Started = func(a config.Addresses) {
		if callback != nil {
			callback(a)
		}
		close(started)
	}
	go func() { ended <- n.Run(ctx) }()
	select {
	case <-started:
		return ended, nil
	case err := <-ended:
		return nil, cmp.Or(err, ctx.Err())
	}
}
