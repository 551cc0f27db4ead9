package durable

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
)

const (
	largeJournal = 64 << 20  // bytes from which on a snapshot is requested
	maxJournal   = 512 << 20 // bytes from which on appends fail: snapshots have been failing for long
)

var (
	errClosed = errors.New("the journal is not open")
	errFull   = errors.New("the journal is full, because no snapshot could be saved in the data directory")
)

// Journal keeps entries in numbered files of a directory, until a snapshot contains them. It is safe for concurrent use.
//
// Files are only appended to, and deleted whole. A database such as bbolt would keep the names of erased customers in its free pages.
type Journal struct {
	dir   string
	log   *slog.Logger
	large chan struct{}

	mu   sync.Mutex // guards next
	next *group

	// A goroutine that has sent on turn may use the files, and owns the rest.
	turn    chan struct{}
	closed  error            // why nothing can be appended; nil: the journal is open
	current uint64           // number of the file to append to
	sizes   map[uint64]int64 // of the files that a snapshot can make obsolete
	limit   int64            // maxJournal, except in tests
	failing bool
}

// group is the records that share one sync.
type group struct {
	records []byte
	done    chan struct{}
	err     error // valid once done is closed
}

// NewJournal returns a journal in a directory. Appends fail until it is opened.
func NewJournal(dir string, log *slog.Logger) *Journal {
	return &Journal{dir: dir, log: log, large: make(chan struct{}, 1), next: &group{done: make(chan struct{})},
		turn: make(chan struct{}, 1), closed: errClosed, sizes: map[uint64]int64{}, limit: maxJournal}
}

func (j *Journal) acquire() { j.turn <- struct{}{} }
func (j *Journal) release() { <-j.turn }

func (j *Journal) path(number uint64) string {
	return filepath.Join(j.dir, fmt.Sprintf("%08d", number))
}

// open calls each with the entries that earlier runs have left, and then allows appends. A file that cannot be read is logged and left alone.
func (j *Journal) open(each func(entry []byte)) {
	j.acquire()
	defer j.release()
	j.closed = nil
	files, err := os.ReadDir(j.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		j.closed = err
		j.log.Error("the journal cannot be read, so recent administrative writes may be missing; repair the data directory, then restart", "err", err)
	}
	for _, f := range files {
		number, err := strconv.ParseUint(f.Name(), 10, 63)
		if err != nil {
			continue
		}
		j.current = max(j.current, number+1)
		if err := j.replay(number, each); err != nil {
			j.log.Error("a journal file cannot be read, so recent administrative writes may be missing; it is kept for the next start", "file", j.path(number), "err", err)
		}
	}
}

func (j *Journal) replay(number uint64, each func(entry []byte)) error {
	f, err := os.Open(j.path(number))
	if err != nil {
		return err
	}
	defer f.Close()
	size := int64(0)
	skipped, err := readRecords(bufio.NewReader(f), func(entry []byte) {
		size += int64(recordHeader + len(entry))
		each(entry)
	})
	if err != nil {
		return err
	}
	if skipped > 0 {
		j.log.Warn("skipped an incomplete or damaged part of a journal file; after a crash, this is normally a write that was never acknowledged", "file", f.Name(), "bytes", skipped)
	}
	j.sizes[number] = size + skipped
	return nil
}

// Close makes later appends fail.
func (j *Journal) Close() {
	j.acquire()
	defer j.release()
	j.closed = errClosed
}

// append returns once the entries are on the disk. Callers that arrive during a sync share the next one.
func (j *Journal) append(entries ...[]byte) error {
	size := 0
	for _, entry := range entries {
		size += recordHeader + len(entry)
	}
	j.mu.Lock()
	g := j.next
	g.records = slices.Grow(g.records, size)
	for _, entry := range entries {
		g.records = appendRecord(g.records, entry)
	}
	j.mu.Unlock()
	select {
	case <-g.done:
		return g.err
	case j.turn <- struct{}{}:
		defer j.release()
	}
	select {
	case <-g.done:
		return g.err
	default:
	}
	j.mu.Lock()
	j.next = &group{done: make(chan struct{})}
	j.mu.Unlock()
	g.err = j.flush(g.records)
	close(g.done)
	return g.err
}

func (j *Journal) flush(records []byte) error {
	if j.closed != nil {
		return j.closed
	}
	size := int64(len(records))
	for _, n := range j.sizes {
		size += n
	}
	if size >= min(largeJournal, j.limit) {
		select {
		case j.large <- struct{}{}:
		default:
		}
	}
	err := errFull
	if size <= j.limit {
		err = j.write(records)
	}
	switch {
	case err != nil && !j.failing:
		j.log.Error("the journal cannot be written: administrative writes fail unless a peer stores them", "dir", j.dir, "err", err)
	case err == nil && j.failing:
		j.log.Info("the journal can be written again")
	}
	j.failing = err != nil
	return err
}

// write opens the file each time. One that was kept open would take writes even after somebody has deleted it.
func (j *Journal) write(records []byte) error {
	if err := j.makeDir(); err != nil {
		return err
	}
	f, err := os.OpenFile(j.path(j.current), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return err
	}
	defer f.Close() // Sync has reported what can fail
	info, err := f.Stat()
	if err != nil {
		return err
	}
	size := info.Size()
	j.sizes[j.current] = size
	if size == 0 {
		records = append([]byte(fileMagic), records...)
	}
	if _, err = f.Write(records); err == nil {
		err = f.Sync()
	}
	if err == nil && size == 0 {
		err = syncDir(j.dir)
	}
	if err != nil && f.Truncate(size) == nil {
		return err
	}
	j.sizes[j.current] += int64(len(records))
	if err != nil {
		j.current++ // nothing may follow a partial record
	}
	return err
}

func (j *Journal) makeDir() error {
	if _, err := os.Stat(j.dir); err == nil {
		return nil
	}
	parent := filepath.Dir(j.dir)
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}
	if err := os.Mkdir(j.dir, 0o700); err != nil {
		return err
	}
	return syncDir(parent)
}

func syncDir(dir string) error {
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	return f.Sync()
}

// Large receives a value when the journal has grown so much that a snapshot should not wait for its turn.
func (j *Journal) Large() <-chan struct{} { return j.large }

// Checkpoint is called before a snapshot reads the state, which has all that was appended so far. Call truncate once that snapshot is safe.
func (j *Journal) Checkpoint() (truncate func()) {
	j.acquire()
	defer j.release()
	if j.sizes[j.current] > 0 {
		j.current++
	}
	end := j.current
	return func() {
		j.acquire()
		defer j.release()
		for _, number := range slices.Sorted(maps.Keys(j.sizes)) {
			if number >= end {
				break
			}
			// The directory is not synced: a file that returns after a power cut is only replayed again.
			if err := os.Remove(j.path(number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				j.log.Warn("cannot delete a journal file; retrying after the next snapshot", "err", err)
				return
			}
			delete(j.sizes, number)
		}
	}
}
