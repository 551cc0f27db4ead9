package storage

import (
	"context"
	"errors"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/replica/delta"
	"github.com/openclaw/edge/persist"
)

const (
	// usageEvery is how often usage is journaled. A crash may lose one second, and the other half
	// is for packing, writing and syncing.
	usageEvery = 500 * time.Millisecond
	// loadingEvery replaces usageEvery while the node loads its data, so that little of that is
	// taken for usage.
	loadingEvery = 50 * time.Millisecond
	// gapRetry is how often a writer that has stopped requests a snapshot, and repeats its warning.
	gapRetry = time.Minute
)

// usageWriter appends the changed buckets, reservations and votes to the journal. It shares no
// goroutine with the snapshots, so neither a slow store nor a large snapshot delays it.
//
// The changes of peers are included. A bucket may have a peer's refund, which must not be stored
// without its record. For the same reason, nothing may follow a write that has failed: the writer
// then stops until a snapshot has what the journal lacks.
type usageWriter struct {
	service       *Service
	sources       []usageSource
	needsSnapshot chan struct{} // receives values while isStopped is set

	mu        sync.Mutex  // guards the sources' state and the rest; held from packing until the write, so that no checkpoint falls in between
	isServing bool        // the node may have acknowledged usage
	isStopped atomic.Bool // may be read without mu, which a hung disk holds
	failure   error       // why isStopped was set
	askedAt   time.Time   // of the last value for needsSnapshot
}

type usageSource struct {
	delta.Recent
	kind replica.Kind
}

func newUsageWriter(s *Service, families map[int]family) *usageWriter {
	w := &usageWriter{service: s, needsSnapshot: make(chan struct{}, 1)}
	for _, first := range slices.Sorted(maps.Keys(families)) {
		w.sources = append(w.sources, usageSource{families[first].Recent(), families[first].kind})
	}
	return w
}

// isEnabled reports whether the data directory has a journal, and the snapshots that it continues.
func (w *usageWriter) isEnabled() bool { return w.service.HasJournal() && w.service.ownStore() != nil }

// run journals the changes until ctx ends, and then once more, because the final snapshot can take
// longer than a supervisor waits.
func (w *usageWriter) run(ctx context.Context) {
	if !w.isEnabled() {
		return
	}
	next := time.NewTimer(loadingEvery)
	defer next.Stop()
	for last := false; !last; {
		select {
		case <-next.C:
		case <-ctx.Done():
			last = true
		}
		if errors.Is(context.Cause(ctx), gossip.ErrForgotten) { // the files are about to be moved aside
			return
		}
		next.Reset(usageEvery)
		if !w.write(context.WithoutCancel(ctx)) {
			next.Reset(loadingEvery)
		}
	}
}

// write journals the changes since the previous call, and returns isServing. Until that is true,
// all changes come from a store or a peer, and are skipped.
func (w *usageWriter) write(ctx context.Context) (isServing bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, source := range w.sources {
		if w.isStopped.Load() {
			break
		}
		hasChanged := source.Next()
		w.isServing = w.isServing || w.mayHaveServed() // after Next, or it could skip the first take
		if !hasChanged || !w.isServing {
			continue
		}
		w.failure = source.Save(durable.MaxBatch, func(batch []byte, records [][]byte) error {
			return w.append(ctx, durable.Batch{Kind: source.kind.ID, Data: batch}, records)
		})
		w.isStopped.Store(w.failure != nil)
	}
	if w.isStopped.Load() && time.Since(w.askedAt) >= gapRetry {
		w.requestSnapshot()
	}
	return w.isServing
}

func (w *usageWriter) mayHaveServed() bool {
	gate := w.service.cfg.Limiter.StartGate()
	return !gate.IsLoading() || gate.WasUsed()
}

// skipLoaded is called at the end of the restore, because the node may serve before the next write.
func (w *usageWriter) skipLoaded(ctx context.Context) {
	if w.isEnabled() && !w.mayHaveServed() {
		w.write(ctx)
	}
}

func (w *usageWriter) append(ctx context.Context, items durable.Batch, records [][]byte) error {
	var batches []durable.Batch
	for _, data := range records {
		batches = append(batches, durable.Batch{Kind: account.ReservationsKind, Data: data})
	}
	if len(items.Data) > 0 {
		batches = append(batches, items)
	}
	free := int64(math.MaxInt64)
	if disk, ok := w.service.ownStore().(persist.SpaceChecker); ok {
		free = disk.FreeSpace()
	}
	return w.service.cfg.Committer.RecordUsage(ctx, batches, free)
}

// requestSnapshot does not wait for the snapshot. The caller holds mu.
func (w *usageWriter) requestSnapshot() {
	w.askedAt = time.Now()
	w.service.cfg.Logger.Warn("cannot journal usage, so a crash can lose what follows until a snapshot succeeds; check the disk and its free space",
		"part", "persist", "err", w.failure)
	select {
	case w.needsSnapshot <- struct{}{}:
	default:
	}
}

// checkpoint is durable.Journal.Checkpoint. The returned function also lets a writer that had
// stopped before the checkpoint continue from there.
func (w *usageWriter) checkpoint() (truncate func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	truncateJournal := w.service.cfg.Journal.Checkpoint()
	if !w.isStopped.Load() {
		return truncateJournal
	}
	for _, source := range w.sources {
		source.Next()
	}
	return func() {
		truncateJournal()
		w.isStopped.Store(false)
	}
}
