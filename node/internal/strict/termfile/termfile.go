// Package termfile keeps the file `term` in the data directory. The file says whether the node is
// established, and whether the log beside it is valid. If a release without a log wrote it, it also
// lists the former voters, who have the decisions that the first log must begin with. DESIGN.md
// explains the rules.
//
//	termfile.go  the File type
//	content.go   what the file holds, and how that changes
//	format.go    the encoding
//	writer.go    writing in the background
package termfile

import (
	"errors"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/openclaw/edge/persist/datafile"
)

const maxFileSize = 1 << 20

// File is the file `term` of one node. It is safe for concurrent use. Only Open, Stamp and Wait
// wait for the disk.
type File struct {
	id     uint64 // see idOf
	writer writer
	void   atomic.Bool

	mu      sync.Mutex // guards the rest
	content content
	stamped bool // the next write has the stamp
}

// New returns the File of a node. Until Open gives it a path, it keeps its content in memory.
func New(node string, log *slog.Logger) *File {
	return &File{id: idOf(node), writer: writer{log: log}, stamped: true}
}

// Open reads the file, or creates it, and reports whether the previous run was established. An
// empty path means that there is no data directory. ranBefore says that the directory has a member
// list. Call it once, before gossip starts.
func (f *File) Open(path string, ranBefore bool) (established bool) {
	if path == "" {
		return false
	}
	var c content
	var stamped bool
	stored, err := datafile.Read(path, maxFileSize)
	if err == nil {
		c, stamped, err = decode(stored)
	}
	switch {
	case errors.Is(err, fs.ErrNotExist): // the oldest releases wrote this file only if they had strict limits
		c.established = true
	case err != nil:
		f.writer.log.Warn("cannot read the saved term of strict limits; continuing as a node without a disk", "file", path, "err", err)
	}
	c.established = c.established && ranBefore
	c.rename(f.id)
	f.void.Store(err == nil && !stamped)

	f.mu.Lock()
	f.writer.path, f.writer.saved = path, stored
	f.content, f.stamped = c, !f.void.Load()
	f.save()
	f.mu.Unlock()
	// Write the file before gossip saves the member list. A member list without this file looks
	// like the data directory of an old release, which the next run would trust to have the
	// cluster's data.
	f.Wait()
	return c.established
}

// IsLogVoid reports whether a release without a log wrote the file last. A log in the same directory
// is then outdated, and must be discarded.
func (f *File) IsLogVoid() bool { return f.void.Load() }

// Stamp records that the caller has discarded the void log. A new log may be stored once Stamp has
// returned nil.
func (f *File) Stamp() error {
	f.mu.Lock()
	f.stamped = true
	f.save()
	f.mu.Unlock()
	if err := f.writer.wait(); err != nil {
		return err
	}
	f.void.Store(false)
	return nil
}

// State is what the file follows.
type State struct {
	Term   uint64   // the log's current term
	Voters []string // the log's voters

	Strict      bool // the cluster has strict limits
	Established bool
	HasLog      bool
	Led         bool // the node has a route to the log's leader
	Leaving     bool
}

// Record updates the file in the background. Call it regularly once the node has loaded its data,
// because it also retries a failed write.
func (f *File) Record(s State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.content.follow(f.id, s)
	f.save()
}

// Term returns the highest term in the file.
func (f *File) Term() uint64 {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.content.term.number
}

// HasFormerVoters reports whether the file lists the voters of a release without a log.
func (f *File) HasFormerVoters() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.content.hasElection()
}

// IsFormerVoter reports whether a node may have decisions that are in no log. For the File's own
// node, it returns false if the list of voters comes from a peer.
func (f *File) IsFormerVoter(node string) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	id := idOf(node)
	return f.content.hasFormerVoter(id) && (id != f.id || f.content.enrolled)
}

// Election encodes the former voters for a peer's Inherit. It returns nil if there are none.
func (f *File) Election() []byte {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.content.hasElection() {
		return nil
	}
	return encode(&f.content, false)
}

// Inherit adopts the result of a peer's Election, unless the file already has voters. The next
// Record saves it.
func (f *File) Inherit(election []byte) error {
	if len(election) == 0 {
		return nil
	}
	peer, _, err := decode(election)
	if err != nil {
		return err
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.content.inherit(&peer)
	return nil
}

// Failure returns why the file cannot be written, or nil.
func (f *File) Failure() error { return f.writer.failure() }

// Wait waits until the file is written, or the disk has failed or hung.
func (f *File) Wait() {
	_ = f.writer.wait() // a failure is logged, and Record retries
}

// save starts writing the content if it has changed. Caller holds mu.
func (f *File) save() { f.writer.set(encode(&f.content, f.stamped)) }
