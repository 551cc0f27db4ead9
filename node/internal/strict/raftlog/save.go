package raftlog

import (
	"context"
	"fmt"
	"runtime/debug"
	"slices"
)

// locked calls the function do while holding the lock s.io. It returns errHung if ctx ends before
// the lock is free.
func (s *Store) locked(ctx context.Context, do func() error) (err error) {
	select {
	case s.io <- struct{}{}:
	case <-ctx.Done():
		return errHung
	}
	defer func() { <-s.io }()
	defer recoverAsLost(&err)
	if s.closed {
		return errClosed
	}
	if err := ctx.Err(); err != nil {
		return err
	}
	return do()
}

// await is like locked, but returns when ctx ends even if the disk hangs.
func (s *Store) await(ctx context.Context, do func() error) error {
	done := make(chan error, 1)
	go func() { done <- s.locked(ctx, do) }()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return errHung
	}
}

// recoverAsLost turns a panic into ErrLost. It has to be deferred.
func recoverAsLost(err *error) {
	if p := recover(); p != nil {
		*err = fmt.Errorf("%w: panic: %v\n%s", ErrLost, p, debug.Stack())
	}
}

// edit applies the function change to the in-memory log while holding mu. It signals if the commit
// index has risen, or if the log has grown large.
func (s *Store) edit(change func(*contents)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	c := &s.contents
	before := c.header
	commit := c.commit
	size := c.size
	change(c)
	if !c.isReplica(before) || c.commit < commit {
		s.applied = c.base
	}
	if c.commit > commit {
		notify(s.committed)
	}
	if c.size > size && c.size >= s.limits.large {
		notify(s.large)
	}
}

// rewrite saves the changed log in a new file, and then makes the same change in memory. Caller
// holds io.
func (s *Store) rewrite(change func(*contents)) error {
	next, _ := s.view()
	next.entries = slices.Clip(next.entries)
	change(&next)
	if !s.inMemory() {
		next.extra = s.extra()
		if err := s.file.replace(encodeFile(&next)); err != nil {
			return err
		}
	}
	s.edit(func(c *contents) {
		change(c)
		s.writtenCommit, s.owesSync = next.commit, false
	})
	return nil
}

// reset starts an empty log. Caller holds io.
func (s *Store) reset(h header) error {
	return s.rewrite(func(c *contents) {
		h.needs = c.needs
		*c = newContents(h)
	})
}

// save writes updates to the file, or only the commit index if there are none. The first save after
// a start or an error replaces the file, which drops a partially written last record and syncs
// whatever was only in the page cache. Caller holds io.
func (s *Store) save(updates []update, sync bool) error {
	if len(updates) == 0 {
		c, _ := s.view()
		updates = []update{{hardState: c.hardState}}
	}
	change := func(c *contents) {
		for _, u := range updates {
			c.update(u)
		}
	}
	if s.inMemory() {
		s.edit(change)
		return nil
	}
	if s.file.out == nil || slices.ContainsFunc(updates, func(u update) bool { return u.copied != nil }) {
		return s.rewrite(change)
	}
	size := 0
	for _, u := range updates {
		size += sizeOf(u.entries...)
	}
	records := make([]byte, 0, size)
	for _, u := range updates {
		records = appendRecord(records, u.appendTo)
	}
	if err := s.file.append(records, sync); err != nil {
		return err
	}
	s.edit(func(c *contents) {
		change(c)
		s.writtenCommit = updates[len(updates)-1].commit
		s.owesSync = !sync && (s.owesSync || size > 0)
	})
	return nil
}

// sync makes everything durable, including the commit index.
func (s *Store) sync(ctx context.Context) error {
	return s.await(ctx, func() error { return s.save(nil, true) })
}

// backlog reports whether the file lacks the commit index, and whether it has unsynced entries.
func (s *Store) backlog() (write, sync bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !s.inMemory() && s.writtenCommit < s.contents.commit, s.owesSync
}

// commitTo raises the commit index in memory, which allows the saved entries up to index to be applied.
func (s *Store) commitTo(index uint64) {
	s.edit(func(c *contents) { c.commit = max(c.commit, index) })
}

// setApplied records the applied position. If the store has no directory, it also truncates the
// log, because there is no snapshot to wait for.
func (s *Store) setApplied(p position) {
	s.edit(func(c *contents) {
		s.applied = p
		if s.inMemory() && c.size >= s.limits.keep {
			c.rebase(p, s.limits.keep)
		}
	})
}

// markLost marks the log as lost, in memory and on disk. The mark in memory takes effect even if
// the write fails.
func (s *Store) markLost(ctx context.Context) error {
	mark := func(c *contents) { c.lost = true }
	s.edit(mark)
	return s.await(ctx, func() error { return s.rewrite(mark) })
}
