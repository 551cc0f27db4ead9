package node

import (
	"context"
	"errors"
	"fmt"
	"os"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/refill"
	"github.com/openclaw/edge/node/replica"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/cloudflare"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/persist/redis"
	"github.com/openclaw/edge/persist/snapshot"
)

// keeper keeps the node's segments in its stores. Its life is the part "persist" of Run:
//
//	restore ─▶ wait for the first sync ─▶ conclude ─▶ rounds and reconciles ─▶ last snapshot
//
// Until it has restored, the node is not ready, and has not caught up: what peers
// and stores know comes before what the file says. All methods also do for a nil keeper,
// which keeps nothing.
type keeper struct {
	n         *Node
	segments  *replica.Segments
	snapshots *snapshot.Manager
	stores    config.Stores
	restored  atomic.Bool
	intact    atomic.Bool   // see checkSnapshot
	rounds    atomic.Bool   // the node has caught up: there is something to snapshot
	begun     chan struct{} // closed when rounds is set

	successor    atomic.Uint64 // the writer of the voter that saves the changes of this stopping node; 0: none
	primaryFails atomic.Bool   // the last write to the primary store failed
}

const (
	snapshotDir  = "snapshots" // under the data directory
	callsFile    = "kv-calls"  // beside it: see persist's budget
	restoreLimit = 30 * time.Second

	// muchRead is how many bytes a restore reads until it pays to collect them at once. On a node with few requests that
	// would be left for minutes, and the machine would keep the memory for good.
	muchRead = 4 << 20
)

// openKeeper opens the stores, which calls nobody but the disk. It returns nil when the
// configuration has none.
func (n *Node) openKeeper() (*keeper, error) {
	open, err := n.openStores()
	if err != nil {
		closeStores(open)
		return nil, err
	}
	if open.Primary == nil {
		n.log.Warn("persistence is disabled; state is kept only in the memory of this node and its peers", "backend", n.cfg.Persist.Backend, "data_dir", n.cfg.DataDir)
		return nil, nil
	}
	k := &keeper{n: n, segments: replica.NewSegments(n.replicated()), stores: open, begun: make(chan struct{})}
	var checkpoint func() func()
	if n.journal != nil {
		checkpoint = k.checkpoint
	}
	k.snapshots, err = snapshot.New(snapshot.Config{
		Cluster: n.cfg.Cluster, Node: n.cfg.Node, Writer: uint64(n.writer), Segments: k.segments.Specs(),
		Primary: open.Primary, Shared: open.Shared, Fallback: open.Fallback, Disk: open.Disk,
		Every: n.cfg.Persist.SnapshotEvery, ReconcileEvery: n.cfg.Persist.ReconcileEvery,
		WallAhead: n.cfg.WallAhead, State: keptSegments{k.segments, k}, Current: n.mayWrite, Heard: n.hears, Observe: k.observe, SetAside: n.keepAside,
		Checkpoint: checkpoint, Erasures: n.accounts.FinishErasures, Logger: n.log.With("part", "persist"),
	})
	if err != nil {
		closeStores(open)
		return nil, err
	}
	n.stores.expect(open)
	n.keeper.Store(k)
	return k, nil
}

// openStores opens what the configuration names.
func (n *Node) openStores() (s config.Stores, err error) {
	c := &n.cfg.Persist
	if n.cfg.Stores != nil {
		return *n.cfg.Stores, nil
	}
	if c.RedisURL != "" {
		r, err := redis.New(redis.Config{URL: string(c.RedisURL), Cluster: c.RedisCluster})
		if err != nil {
			return s, err
		}
		s.Fallback = r
	}
	switch c.Backend {
	case config.BackendCloudflare:
		cf, err := cloudflare.New(cloudflare.Config{
			AccountID: c.AccountID, NamespaceID: c.NamespaceID, Token: c.APIToken(), BaseURL: c.BaseURL,
			Members: func() int { return len(n.refill.State.Load().Expected(n.gossip.View())) }, CallsFile: n.cfg.DataFile(callsFile), HTTPClient: n.cfg.KVClient,
		})
		if err != nil {
			return s, err
		}
		s.Primary, s.Shared = cf, true
	case config.BackendLocal:
		s.Primary, err = n.openDisk("kv")
	}
	if err != nil {
		return s, err
	}
	if s.Primary == nil && s.Fallback != nil {
		s.Primary, s.Fallback, s.Shared = s.Fallback, nil, true
	}
	if s.Shared {
		s.Disk, err = n.openDisk("disk")
	}
	return s, err
}

// openDisk opens the store under the data directory; nil without one.
func (n *Node) openDisk(name string) (persist.Store, error) {
	dir := n.cfg.DataFile(snapshotDir)
	if dir == "" {
		return nil, nil
	}
	old := n.cfg.DataFile("snapshot.db")
	if _, err := os.Stat(old); err == nil {
		n.log.Warn("ignoring a snapshot file in an obsolete format; you can delete it", "file", old)
	}
	d, err := disk.Open(name, dir)
	if noDisk(err) {
		n.log.Error("cannot store snapshots on disk; after a restart, this node can recover state only from peers and other stores; repair the disk, then restart", "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

func closeStores(s config.Stores) {
	for _, store := range []persist.Store{s.Primary, s.Fallback, s.Disk} {
		if store != nil {
			store.Close() // nothing is under way any more: what was acknowledged is safe
		}
	}
}

func (k *keeper) close() {
	if k != nil {
		closeStores(k.stores)
	}
}

// run is the keeper's life; a store that fails never ends it. The error says what a clean stop could not store.
func (k *keeper) run(ctx context.Context) error {
	if k == nil {
		return nil
	}
	k.restore(ctx)
	select {
	case <-k.begun:
	case <-ctx.Done():
		return nil // what was stored is still there, and nothing has come to it
	}
	last, giveUp := context.WithCancel(context.WithoutCancel(ctx))
	defer giveUp()
	done := make(chan error, 1)
	go func() {
		var early sync.WaitGroup
		early.Go(func() { k.boundJournal(ctx) })
		k.snapshots.Run(ctx)
		early.Wait()
		if errors.Is(context.Cause(ctx), gossip.ErrForgotten) { // the past ends here
			done <- nil
		} else {
			done <- k.snapshots.Finish(last)
		}
	}()
	<-ctx.Done()
	return k.awaitLast(done)
}

func (k *keeper) restore(ctx context.Context) {
	defer k.restored.Store(true)
	limited, cancel := context.WithTimeout(ctx, restoreLimit)
	defer cancel()
	_, _ = k.snapshots.Restore(limited) // it logs what it did not read, and Run reads on
	k.checkSnapshot()
	if k.hasJournal() && ctx.Err() == nil { // an interrupted restore says nothing about the snapshot
		k.loadLog()
	}
	if k.snapshots.Stats().Restored.Bytes > muchRead {
		debug.FreeOSMemory()
	}
}

// begin is called once, when the node has caught up: now there is something to snapshot.
func (k *keeper) begin() {
	if k != nil {
		k.rounds.Store(true)
		close(k.begun)
	}
}

// restoredAll tells whether this node has caught up, and may write snapshots.
func (n *Node) restoredAll() bool {
	k := n.keeper.Load()
	return n.CaughtUp() && (k == nil || k.rounds.Load())
}

// hasRestored tells whether the stores have been read, or their time is up.
func (k *keeper) hasRestored() bool { return k == nil || k.restored.Load() }

// unreadStores returns the names of the stores that have never been read completely. With local, only that in the data directory counts.
func (n *Node) unreadStores(local bool) []string {
	k := n.keeper.Load()
	if k == nil {
		return nil
	}
	own := k.stores.Primary
	if k.stores.Shared {
		own = k.stores.Disk
	}
	return slices.DeleteFunc(k.snapshots.Stats().Unread, func(name string) bool { return local && (own == nil || name != own.Name()) })
}

// progress is the reason for not being ready.
func (k *keeper) progress() string {
	return fmt.Sprintf("restoring: %d of %d segments", k.snapshots.Stats().Restored.Segments, len(k.segments.Specs()))
}

// Snapshot stores now what has changed. The error says why not all of it was. A node that is
// ready may still have to judge what it restored, for some seconds: that is waited for.
func (n *Node) Snapshot(ctx context.Context) error {
	k := n.keeper.Load()
	if k == nil {
		return errors.New("persistence is disabled on this node; set persist.kv.backend or --data-dir")
	}
	if !k.rounds.Load() {
		if ok, why := n.Ready(); !ok {
			return fmt.Errorf("the node is still starting (%s); retry when /readyz returns 200", why)
		}
		select {
		case <-k.begun:
		case <-ctx.Done():
			return fmt.Errorf("the node is still verifying the restored state; retry in a few seconds: %w", ctx.Err())
		}
	}
	return k.snapshots.Snapshot(ctx)
}

// storeState is for GET /v1/cluster.
func (n *Node) storeState() (s api.StoreState) {
	if k := n.keeper.Load(); k != nil {
		st := k.snapshots.Stats()
		s.FallbackActive, s.PendingSegments = st.FallbackActive, st.Pending
		if !st.LastSnapshot.IsZero() {
			at := st.LastSnapshot.UTC()
			s.LastSnapshot = &at
		}
	}
	return s
}

// mayWrite tells whether a writer may still put something into a store: it may, unless it is known
// to be gone. Behind a partition, what this node knows may be old. So a writer is gone only if its
// node is reachable and has a newer one, or if its node left and all members are reachable.
func (n *Node) mayWrite(node string, writer uint64) bool {
	return n.mayWriteIn(n.gossip.View(), n.refill.State.Load(), node, writer)
}

func (n *Node) mayWriteIn(v *gossip.View, a *refill.Authority, node string, writer uint64) bool {
	if node == n.cfg.Node {
		return writer == uint64(n.writer)
	}
	for i := range min(len(v.Members), refill.MaxMembers) {
		if m := &v.Members[i]; m.Node == node {
			return m.Writer == writer || !a.Reach.Has(i)
		}
	}
	for i := range v.Known {
		if v.Known[i].Node == node { // left or forgotten
			return !a.ReachesAll(v)
		}
	}
	return true // a stranger: of the same cluster perhaps, which has not met us yet
}

// hears tells whether what a writer holds comes here by gossip, now or when a cut is healed: it is
// a member's newest one, this node has met it, and has caught up. What the
// other side of a cut has stored is not for this one to know before: with it would come the time
// that they have spent, and both would spend it.
func (n *Node) hears(node string, writer uint64) bool {
	if !n.CaughtUp() {
		return false
	}
	v := n.gossip.View()
	for i := range v.Members {
		if m := &v.Members[i]; m.Node == node {
			return m.Node != v.Self && m.Writer == writer && !m.ProvenAt.IsZero()
		}
	}
	return false
}
