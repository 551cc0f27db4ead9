package raftlog

import (
	"context"
	"maps"
	"slices"
	"time"

	pb "go.etcd.io/raft/v3/raftpb"
)

// A disk counts as hung when a write takes four times as long as the previous one, within these
// bounds. A disk that is always slow keeps working.
const (
	minHungAfter = 2 * time.Second
	maxHungAfter = 10 * time.Second
)

// write is a batch of updates that share one system call and at most one sync.
type write struct {
	updates   []update
	needed    bool // false: only the commit index has changed, which can be written later
	sync      bool
	responses []*pb.Message // delivered once the write has finished
}

func (w *write) hasEntries() bool {
	return slices.ContainsFunc(w.updates, func(u update) bool { return len(u.entries) > 0 })
}

// writer is a session's queue for the disk.
type writer struct {
	next    write
	current *write // nil: the disk is idle
	began   int    // the tick at which current started
	start   chan *write
	done    chan error
	held    []*pb.Message         // appends whose entries the leader has not synced yet
	large   map[uint64]sentAppend // the last large append to each follower
}

type sentAppend struct {
	term, index uint64
	tick        int
}

func (s *session) startWriter(ctx context.Context) {
	start, done := make(chan *write, 1), make(chan error, 1)
	s.writer.start, s.writer.done = start, done
	s.writer.large = map[uint64]sentAppend{}
	go func() {
		for {
			select {
			case w := <-start:
				done <- s.store.locked(ctx, func() error { return s.store.save(w.updates, w.sync) })
			case <-ctx.Done():
				return
			}
		}
	}()
}

func (s *session) queueWrite(m *pb.Message, mustSync bool) {
	u := update{hardState: s.hard, entries: m.Entries}
	if m.Snapshot != nil {
		u.copied = new(positionOf(m.Snapshot))
	}
	w := &s.writer.next
	w.updates = append(w.updates, u)
	w.responses = append(w.responses, m.Responses...)
	if mustSync || u.copied != nil {
		w.needed = true
		w.sync = w.sync || !s.maySyncLater()
	}
}

// maySyncLater reports whether the sync of a write may be deferred. That is safe only on the sole
// member of a cluster, where no other node could notice that a power failure has shortened the log.
func (s *session) maySyncLater() bool {
	onlyMember := s.leads() && len(s.applied.members) == 1 && !s.changePending()
	return onlyMember && s.cfg.Alone != nil && s.cfg.Alone()
}

func (s *session) startWrite() {
	w := &s.writer
	for w.current == nil && (w.next.needed || len(w.next.updates) > 0) {
		next := w.next
		w.next = write{}
		if next.needed {
			w.current, w.began = &next, s.ticks
			w.start <- &next
			return
		}
		s.store.commitTo(next.updates[len(next.updates)-1].commit)
		s.deliver(next.responses...)
		s.drain()
	}
}

// writeTime returns how long the current write has been running. It counts ticks, so that a pause
// of the whole process is not attributed to the disk.
func (s *session) writeTime() time.Duration { return time.Duration(s.ticks-s.writer.began) * tickEvery }

func (s *session) finishWrite(err error) error {
	if err != nil {
		return err
	}
	if s.writer.current.sync {
		s.lastWrite = s.writeTime()
		s.noteSync(s.lastWrite)
	}
	if s.leads() && s.writer.current.hasEntries() {
		s.startRace(s.writeTime())
	}
	s.sendSynced()
	s.deliver(s.writer.current.responses...)
	s.writer.current = nil
	return nil
}

// sendSynced sends the held appends whose entries are now on this leader's disk. commitEarly relies
// on the leader syncing before it sends.
func (s *session) sendSynced() {
	if len(s.writer.held) == 0 {
		return
	}
	c, _ := s.store.view()
	last := c.lastIndex()
	s.writer.held = slices.DeleteFunc(s.writer.held, func(m *pb.Message) bool {
		synced := c.termAt(last) == m.GetTerm() && m.GetIndex()+uint64(len(m.Entries)) <= last
		if synced && !s.repeatsLargeAppend(m) {
			s.deliver(m)
		}
		return synced || m.GetTerm() < s.hard.term
	})
}

// repeatsLargeAppend reports whether m duplicates a large append that is probably still in transit,
// and otherwise records m if it is large. The library repeats a probe after each heartbeat, and on
// a slow link the duplicates would delay the entries behind them.
func (s *session) repeatsLargeAppend(m *pb.Message) bool {
	const large, repeatTicks = 32 << 10, 6
	size := 0
	for _, e := range m.Entries {
		size += len(e.Data)
	}
	if size < large {
		return false
	}
	maps.DeleteFunc(s.writer.large, func(_ uint64, sent sentAppend) bool { return s.ticks-sent.tick >= repeatTicks })
	last := s.writer.large[m.GetTo()]
	if last.term == m.GetTerm() && last.index == m.GetIndex() {
		return true
	}
	s.writer.large[m.GetTo()] = sentAppend{m.GetTerm(), m.GetIndex(), s.ticks}
	return false
}

// tickWriter schedules deferred writes and syncs, and returns errHung if the current write is
// taking too long.
func (s *session) tickWriter() error {
	w := &s.writer
	if write, sync := s.store.backlog(); write || sync {
		w.next.needed = true
		w.next.sync = w.next.sync || sync
	}
	if w.current != nil && s.writeTime() >= slowSync {
		s.noteSync(s.writeTime())
	}
	hungAfter := min(max(4*s.lastWrite, minHungAfter), maxHungAfter)
	if countVoters(s.applied.members) < 3 { // the other voters have no majority without this replica, so wait for the disk as long as allowed
		hungAfter = maxHungAfter
	}
	if w.current != nil && s.writeTime() > hungAfter {
		return errHung
	}
	return nil
}
