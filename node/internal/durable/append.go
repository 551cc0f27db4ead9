package durable

import (
	"cmp"
	"context"
	"slices"
	"time"
)

// An entry is first written, after which it survives a crash of the process, and then synced, after
// which it survives a power failure. Each of the two stages runs its own goroutine while it has
// work, so that callers can stop waiting for a hung disk, and no write waits for a sync.

const (
	syncAfter      = 200 * time.Millisecond // delay before a write is synced if no caller requests a sync
	writeHungAfter = time.Second
	syncHungAfter  = 10 * time.Second
	probeEvery     = time.Second // minimum interval between retries while the journal is failing
)

// stage is a queue of either writes or syncs. It is guarded by Journal.mu.
type stage struct {
	do        func(records []byte) error
	hungAfter time.Duration

	next  *Pending  // requests waiting for the next call of the function do, or nil
	last  *Pending  // the most recently created Pending
	began time.Time // start of the running call of do; zero if the stage has no goroutine
	err   error     // result of the last call of do
}

// Pending is the result of one write or sync, shared by all requests that were batched into it. A
// nil Pending means success.
type Pending struct {
	records []byte
	done    chan struct{}
	err     error // valid once done is closed
}

func failedWith(err error) *Pending {
	p := &Pending{done: make(chan struct{}), err: err}
	close(p.done)
	return p
}

// Wait returns the result, or an error if ctx ends first.
func (p *Pending) Wait(ctx context.Context) error {
	if p == nil {
		return nil
	}
	select {
	case <-p.done:
		return p.err
	case <-ctx.Done():
		return errHung
	}
}

func (s *stage) isHung() bool { return !s.began.IsZero() && time.Since(s.began) > s.hungAfter }

// failure returns why the stage is failing, or nil.
func (s *stage) failure() error {
	if s.isHung() {
		return errHung
	}
	return s.err
}

// enqueue adds entries to the next call of a stage. Caller holds mu.
func (j *Journal) enqueue(s *stage, entries [][]byte) *Pending {
	if s.isHung() { // failing at once also keeps the queue from growing while the disk hangs
		return failedWith(errHung)
	}
	if s.next == nil {
		s.next = &Pending{done: make(chan struct{})}
		s.last = s.next
	}
	size := 0
	for _, entry := range entries {
		size += recordHeader + len(entry)
	}
	s.next.records = slices.Grow(s.next.records, size) // in steps, an import would leave several copies of itself on the heap
	for _, entry := range entries {
		s.next.records = appendRecord(s.next.records, entry)
	}
	if s.began.IsZero() {
		s.began = time.Now()
		go j.work(s)
	}
	return s.next
}

// work empties the queue of a stage.
func (j *Journal) work(s *stage) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for s.next != nil {
		p, failed := s.next, s.err != nil
		s.next, s.began = nil, time.Now()
		j.mu.Unlock()
		switch p.err = s.do(p.records); {
		case p.err != nil && !failed:
			j.log.Error("the journal cannot be written: administrative writes and strict decisions fail unless peers store them", "dir", j.dir, "err", p.err)
		case p.err == nil && failed:
			j.log.Info("the journal can be written again")
		}
		j.mu.Lock()
		s.err = p.err
		if s == &j.writes && j.syncDue == nil && j.closed == nil { // also after a failed write, because only a sync closes the file
			j.syncDue = time.AfterFunc(syncAfter, func() { j.startSync() })
		}
		p.records = nil
		close(p.done)
	}
	s.began = time.Time{}
}

// startWrite queues entries to be written. They are synced soon afterwards. It fails while syncs
// are failing, which bounds the unsynced records in memory.
func (j *Journal) startWrite(entries ...[]byte) *Pending {
	j.mu.Lock()
	defer j.mu.Unlock()
	if err := cmp.Or(j.closed, j.syncs.failure()); err != nil {
		return failedWith(err)
	}
	return j.enqueue(&j.writes, entries)
}

// startSync queues a sync of all that has been written.
func (j *Journal) startSync() *Pending {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.syncDue != nil {
		j.syncDue.Stop()
		j.syncDue = nil
	}
	return j.enqueue(&j.syncs, nil)
}

// retrySync queues a sync if the last one has failed.
func (j *Journal) retrySync() *Pending {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.syncs.err == nil || j.closed != nil {
		return nil
	}
	return j.enqueue(&j.syncs, nil)
}

// append writes entries, and returns once they are synced or the disk counts as hung. Callers that
// arrive during a sync share the next one.
func (j *Journal) append(entries ...[]byte) error {
	ctx, cancel := context.WithTimeout(context.Background(), syncHungAfter)
	defer cancel()
	if err := j.retrySync().Wait(ctx); err != nil {
		return err
	}
	if err := j.startWrite(entries...).Wait(ctx); err != nil {
		return err
	}
	return j.startSync().Wait(ctx)
}

// Err returns why the journal is failing, or nil. It does not wait for the disk. While there is an
// error, calls of Err make the journal retry the disk, because there may be no other writes that
// would reveal its recovery.
func (j *Journal) Err() error {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.writes.isHung() || j.syncs.isHung() {
		return errHung
	}
	err := cmp.Or(j.closed, j.writes.err, j.syncs.err)
	if err != nil && j.closed == nil && time.Since(j.probed) >= probeEvery {
		j.probed = time.Now()
		if j.syncs.err != nil {
			j.enqueue(&j.syncs, nil)
		} else {
			j.enqueue(&j.writes, nil)
		}
	}
	return err
}

// Close syncs what was appended, and makes later appends fail. Only a goroutine that waits for a
// hung disk outlives it.
func (j *Journal) Close() {
	j.mu.Lock()
	j.closed = errClosed
	last := j.writes.last
	j.mu.Unlock()
	ctx, cancel := context.WithTimeout(context.Background(), writeHungAfter)
	defer cancel()
	_ = last.Wait(ctx) // the work method logs any failure
	_ = j.startSync().Wait(ctx)
}
