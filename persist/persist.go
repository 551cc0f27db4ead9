// Package persist defines what a store of snapshots is. The packages below it are the stores, and what uses them:
//
//	snapshot     saves a node's state in up to three stores, and restores it
//	segment      the format of what is stored
//	cloudflare   Workers KV
//	redis        one server, a Sentinel group or a Redis Cluster
//	disk         files in the node's data directory
//	batch        for stores that take many keys in one call
//	datafile     replaces a file as a whole
package persist

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Value is what a store has under a key. Only one process writes a key, and Version grows with each change. So of two values the one with
// the higher version is newer.
type Value struct {
	Key     string
	Version uint64
	Data    []byte
}

// MaxValue is the most bytes of Data that every store takes.
const MaxValue = 4 << 20

// Entry is what a listing says of a key.
type Entry struct {
	Key     string
	Version uint64 // 0: not known without reading the value
	Size    int    // bytes of Data; 0: not known
}

// Store keeps values under keys. It is safe for concurrent use. Each error is an *Error, or a *Partial if the call succeeded for some keys.
type Store interface {
	// Name is a label of metrics and logs: "kv", "redis".
	Name() string
	// Put stores values, whose keys all differ. A store that can compare versions keeps the newer value.
	Put(ctx context.Context, values []Value) error
	// Get calls each for every value that it finds, in any order. If each returns an error, Get ends and returns it unchanged.
	Get(ctx context.Context, keys []Entry, each func(Value) error) error
	// List returns all keys that begin with prefix.
	List(ctx context.Context, prefix string) ([]Entry, error)
	// Delete removes keys. A store that can compare versions removes a key only if it still has the version given, or if that is 0. Keys
	// that are not there are no error.
	Delete(ctx context.Context, keys []Entry) error
	// Lag is for how long after a successful Put or Delete the store may still show what was there before.
	Lag() time.Duration
	// Close closes the connections.
	Close() error
}

// KeyChecker is a Store that can cheaply check whether given keys exist, without listing all keys. Each snapshot verifies such a store.
type KeyChecker interface {
	// Look returns the entries of those keys that are there.
	Look(ctx context.Context, keys []string) ([]Entry, error)
}

// SpaceChecker is a Store that knows its free space. Snapshots do not fill that with deltas.
type SpaceChecker interface {
	// FreeSpace returns the number of bytes that can still be stored, or math.MaxInt64 if that is unknown.
	FreeSpace() int64
}

// Kind says what to do after an error.
type Kind uint8

const (
	Failed        Kind = iota // nothing was stored: try again later
	Unknown                   // there was no answer: the call may have succeeded, or may still do so later
	Throttled                 // too many calls: make none before Error.Until
	Denied                    // wrong credentials, or too few rights: somebody has to correct them
	Misconfigured             // no such account, namespace or database: likewise
	Rejected                  // the store will never take this value
)

func (k Kind) String() string {
	return [...]string{"failed", "unknown", "throttled", "denied", "misconfigured", "rejected"}[k]
}

// Error is an error of a store. It never contains a secret.
type Error struct {
	Store string // its Name
	Op    string // put, get, list, delete, open
	Kind  Kind
	Until time.Time // make no call before; zero: the caller decides
	Err   error     // says what to do, if somebody can do something
}

func (e *Error) Error() string { return fmt.Sprintf("persist: %s %s: %v", e.Store, e.Op, e.Err) }
func (e *Error) Unwrap() error { return e.Err }

// Partial is the error of a call that succeeded for all keys but these.
type Partial struct {
	Keys map[string]*Error
}

func (p *Partial) Error() string {
	for key, err := range p.Keys {
		return fmt.Sprintf("%v (%d keys, including %s)", err, len(p.Keys), key)
	}
	return "persist: nothing failed"
}

// KindOf returns the kind of a store's error. It is Unknown for the end of a context, and Failed for any other error.
func KindOf(err error) Kind {
	var e *Error
	switch {
	case errors.As(err, &e):
		return e.Kind
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return Unknown
	}
	return Failed
}

// Destination says where snapshots go.
type Destination uint8

const (
	ToPrimary  Destination = iota
	ToFallback             // it works, and the primary store fails or lacks something that it has
	ToDisk                 // only that, because the shared stores fail
	ToNowhere
)

// String returns the role of the store, as the API names it, or "none".
func (d Destination) String() string { return [...]string{"primary", "fallback", "local", "none"}[d] }

// FallbackActive reports whether snapshots go to the fallback store.
func (s Stats) FallbackActive() bool { return s.WritesTo == ToFallback }

// Stats is what snapshot.Snapshots did since New.
type Stats struct {
	WritesTo      Destination // as of the latest snapshot
	Pending       int         // segments in Fallback whose content Primary has not acknowledged
	LastSnapshot  time.Time   // what changed before is stored: when the newest round that left nothing unstored began; zero: none
	LastOnDisk    time.Time   // like LastSnapshot, for the copy on the node's disk beside shared stores
	LastReconcile time.Time   // end of the newest that succeeded; zero: none
	Reconciles    map[string]uint64
	Stores        []StoreStats      // primary, fallback, disk; those that there are
	SetAside      map[string]uint64 // by reason: damaged, newer, cluster, key, refused
	Restored      Restored          // grows until the stores have shown their newest
	Finishing     Finishing         // of a clean stop
	Unread        []string          // names of the stores that were never read completely
	Writers       []string          // names of the nodes that had values in a store when it was last listed, sorted
}

// StoreStats is what a store acknowledged.
type StoreStats struct {
	Name         string
	Written      uint64 // values
	WrittenBytes uint64
	Deleted      uint64 // values
	Joined       uint64 // values of other runs that were read and merged
	Failing      bool   // the last write or the last other call has failed
	Error        string // of that call; "" unless Failing
	Load         Load
}

// Load is how far a starting node has read a store.
type Load struct {
	Read, Listed int           // values; obsolete ones are listed, but not read
	Idle         time.Duration // since the start, or since Read last rose
	HasEnded     bool          // the store was read, or given up
}

// Results of a reconcile, the keys of Stats.Reconciles.
const (
	ReconcileOK     = "ok"
	ReconcileFailed = "failed" // a store did not answer, or not fully
)

// Restored says what Restore found.
type Restored struct {
	Newest   time.Time // time of the newest segment by its writer's clock; zero: none
	Segments int       // of Config.Segments, of which something was joined
	Values   int       // joined
	Bytes    int64     // of those
	SetAside int       // values that could not be used
}

// Finishing is how far Finish is with one store after the other.
type Finishing struct {
	Store        string
	Segments, Of int // stored, of those that the store lacked. What a fallback took counts
}
