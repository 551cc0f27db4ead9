package core

import (
	"context"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable/backup"
	"github.com/openclaw/edge/node/internal/lifecycle"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/settings/datachange"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/strict/accountlog"
)

// The replica.Kind.ID of each collection in a backup.
const (
	reservationsKind = account.ReservationsKind
	bucketsKind      = account.BucketsKind
	slidingKind      = 6
	ratingsKind      = 2
	recordsKind      = account.RecordsKind
)

// restoreOrder is the order in which the kinds of a backup are merged. Plans precede buckets,
// because they determine the refill. Buckets precede reservations, which return tokens to them.
var restoreOrder = []uint8{recordsKind, bucketsKind, slidingKind, ratingsKind, reservationsKind, account.KeysKind}

const backupBatchSize = 256 << 10

// writeBackup writes a backup of all data of this node to out. While packBackup runs, the node has
// to track every change to a reservation, so packBackup must not wait for a slow client. Its
// batches are queued in memory instead.
func (n *Node) writeBackup(ctx context.Context, out io.Writer, gap lifecycle.Gap) error {
	// A restore orders backups by their time, which advances only once per tick.
	for range 3 {
		if now := n.Now().UnixMilli(); n.lastBackup.Swap(now) != now {
			break
		}
		time.Sleep(n.life.step())
	}
	lacks, _ := gap.Explain()
	w, err := backup.NewWriter(out, backup.Header{
		Cluster: n.cfg.Cluster, Node: n.cfg.Node, Time: n.Now().UTC(), Readings: n.refill.Readings(), IsPartial: !gap.AllowsBackup(), Lacks: lacks,
	})
	if err != nil {
		return err
	}
	queue := make(chan backup.Batch, backup.MaxSize/backupBatchSize)
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error {
		defer close(queue)
		return n.packBackup(ctx, queue)
	})
	g.Go(func() error {
		for b := range queue {
			if err := w.Add(b); err != nil {
				return err
			}
		}
		return nil
	})
	if err := g.Wait(); err != nil {
		return err
	}
	return w.Finish()
}

// packBackup sends the batches of a backup to queue, in the same order as a snapshot. It ends with
// the reservation records that changed while it ran, so that the reservations match the saved
// buckets; see reserve.Cut.
func (n *Node) packBackup(ctx context.Context, queue chan<- backup.Batch) error {
	n.accounts.FinishErasures() // so that no erased name is in the file
	all := n.replicated()       // new collection values, which share no buffers with gossip and snapshots
	cut := n.Reservations.BeginCut(backupBatchSize)
	defer cut.End()
	add := func(kind uint8, batch []byte) error {
		select {
		case queue <- backup.Batch{Kind: kind, Data: slices.Clone(batch)}:
			return nil
		case <-ctx.Done():
			return ctx.Err()
		}
	}
	for _, kind := range all.Kinds {
		if !slices.Contains(restoreOrder, kind.ID) {
			continue
		}
		segments := make([]int, kind.Segments)
		for i := range segments {
			segments[i] = i
		}
		if buckets := storage.BucketsOf(kind); buckets != nil {
			buckets.Cut = cut
		}
		if err := kind.Save(ctx, segments, backupBatchSize, func(_ int, batch []byte) error { return add(kind.ID, batch) }); err != nil {
			return err
		}
	}
	for _, batch := range cut.End() {
		if err := add(reservationsKind, batch); err != nil {
			return err
		}
	}
	return nil
}

// restoreBackup merges a backup, and stores the result. Gossip then replicates the changes to the
// peers. If it returns an error, the result is the zero value unless some data may have been merged.
func (n *Node) restoreBackup(ctx context.Context, f *backupFile) (api.Restored, error) {
	h, batches := f.header, f.batches
	done := api.Restored{Cluster: h.Cluster, Node: h.Node, Time: h.Time, Lacks: h.Lacks}
	if err := n.inspectBackup(f, &done); err != nil {
		return api.Restored{}, api.WithCode(api.CodeNotApplied, api.Refuse("%v; nothing was changed", err))
	}
	if err := account.AwaitStart(ctx, n.accounts); err != nil { // the usage added to a bucket depends on its current state, which must be loaded first
		return api.Restored{}, err
	}
	if n.cfg.Growing != nil {
		defer n.cfg.Growing(f.growth)()
	}
	before := n.dropped.Total()
	resume := n.storage.PauseSnapshots()
	defer resume()
	if err := n.mergeBackup(h, batches); err != nil {
		return done, api.Refuse("the backup was only partly restored because this node cannot read one of its batches: %v", err)
	}
	if n.HasStrict() {
		n.strict.SendAll(ctx)
		accountlog.CommitGrants(ctx, n.strict, n.customers)
	}
	done.Dropped = int(n.dropped.Total() - before)
	if !h.IsPartial {
		n.life.noteBackup()
	}
	if done.Stored = n.storage.Enabled(); done.Stored {
		if err := n.Snapshot(ctx); err != nil {
			return done, &api.Refusal{
				Status: http.StatusServiceUnavailable,
				Detail: "the backup was merged but is not persisted yet (it is safe to repeat the restore; on another node or after a restart, add --merge): " + err.Error(),
			}
		}
	}
	resume()
	return done, n.commitRestored(ctx, batches)
}

// inspectBackup rejects kinds that this node does not know, counts the buckets, and finds the data
// that the config would leave without effect.
func (n *Node) inspectBackup(f *backupFile, done *api.Restored) error {
	batches, all := f.batches, f.buckets
	for _, b := range batches {
		if !slices.Contains(restoreOrder, b.Kind) {
			return fmt.Errorf("the backup contains data of kind %d, which this version does not support; upgrade the node", b.Kind)
		}
	}
	if f.damage != nil {
		return fmt.Errorf("cannot read the buckets in the backup: %w", f.damage)
	}
	accountKeys := map[string]bool{}
	for _, b := range batches {
		if b.Kind == recordsKind {
			_ = ledger.Each(b.Data, func(r ledger.Record) { n.inspectRecord(r, &all, accountKeys) }) // mergeBackup reports the error
		}
	}
	for key := range accountKeys {
		if !hasKey(n.InForce().Set, key) && (all.Limits == nil || hasKey(all.Limits, key)) {
			all.Unused["key "+key] = true
		}
	}
	done.Buckets = all.Buckets
	done.UnknownLimits = slices.Sorted(maps.Keys(all.Unused))
	return nil
}

// inspectRecord adds the limits and plans to all.Unused that a top-up or an account needs and the
// config lacks, unless the backup's own config lacked them too. It adds the key name of a plan or a
// block to keys.
func (n *Node) inspectRecord(r ledger.Record, all *store.Contents, keys map[string]bool) {
	needs := func(name string) {
		if n.Find(name) == nil && (all.Limits == nil || all.Limits.Find(name) != nil) {
			all.Unused[name] = true
		}
	}
	switch r := r.(type) {
	case *ledger.Grant:
		needs(r.Limit)
	case *ledger.Account:
		for _, o := range r.Overrides {
			if o.IsSet() {
				needs(o.Limit)
			}
		}
		plan := r.Plan.Value
		if plan != "" || r.Block.Value != "" {
			key, _, _ := strings.Cut(r.Name, "=")
			keys[key] = true
		}
		isUnknown := plan != "" && !n.HasPlan(plan)
		if isUnknown && (all.Limits == nil || hasPlan(all.Limits, plan)) {
			all.Unused["plan "+plan] = true
		}
	}
}

func hasKey(set *crdt.Set, name string) bool {
	return slices.ContainsFunc(datachange.KeyNames(set.Limits), func(key string) bool { return strings.EqualFold(key, name) })
}

func hasPlan(set *crdt.Set, name string) bool {
	return slices.ContainsFunc(set.Limits, func(d crdt.Definition) bool {
		_, plan, _ := d.OfPlan()
		return plan == name
	})
}

func (n *Node) mergeBackup(h backup.Header, batches []backup.Batch) error {
	kinds, buckets := n.replicated().Kinds, n.Limiter.Buckets()
	var recorded, quotas [][]byte
	for _, b := range batches {
		switch {
		case storage.IsRecorded(b.Kind):
			recorded = append(recorded, b.Data)
		case b.Kind == bucketsKind:
			quotas = append(quotas, b.Data)
		case b.Kind == recordsKind:
			if err := n.customers.Records().Restore(b.Data, h.ReadingsAt(n.Now()), n.refill.Readings()); err != nil {
				return err
			}
		}
	}
	records, err := n.Reservations.ReadBackupWithBuckets(recorded, quotas)
	if err != nil {
		return err
	}
	buckets.Owed, buckets.Joined = records.Owed, records.Joined
	for _, id := range restoreOrder {
		kind := kinds[slices.IndexFunc(kinds, func(k replica.Kind) bool { return k.ID == id })]
		for _, b := range batches {
			switch {
			case b.Kind != id || storage.IsRecorded(id) || id == recordsKind:
			case id == bucketsKind, id == slidingKind:
				err = buckets.Restore(b.Data, h.Time, h.ReadingsAt(n.Now()))
			default:
				err = kind.Load(b.Data, h.Time, crdt.Readings{})
			}
			if err != nil {
				return err
			}
		}
	}
	records.Merge()
	return nil
}
