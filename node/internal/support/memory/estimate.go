package memory

import (
	"errors"
	"fmt"
)

// Need is the heap that an import or a restore needs, in bytes.
type Need struct {
	Data    int64 // what it adds to the node's tables
	Working int64 // what it holds besides, until it ends
}

// Add adds other to n.
func (n *Need) Add(other Need) {
	n.Data += other.Data
	n.Working += other.Working
}

// TextBytes returns the heap that a string of the given length needs.
func TextBytes(length int) int64 { return int64(length+15) &^ 15 }

const (
	alwaysFits    = 1 << 20  // the working memory that is granted to any file, as it is to an ordinary request
	snapshotBytes = 24 << 20 // the buffers of a snapshot; that of many buckets needs more

	largeSnapshotRatio = 3 // of the data to the heap of such a snapshot
)

// SnapshotBuffers returns the heap of a snapshot that runs while a node holds a backup of the given
// size.
func SnapshotBuffers(saved int64) int64 { return min(saved, snapshotBytes) }

// withSnapshot includes the snapshot that follows once the file is freed.
func (n Need) withSnapshot() Need {
	n.Working = max(n.Working, SnapshotBuffers(SavedBytes(n.Data)), n.Data/largeSnapshotRatio)
	return n
}

// An Estimate sums what one file needs while it is read. It reserves nothing, because a node
// handles one file at a time. With a nil Estimate, everything fits.
type Estimate struct {
	need   Need
	room   func(heap int64) Room
	before *Room // from before the file filled the heap; nil while the file is small
}

// NewEstimate returns an Estimate that compares with Room.Data and Room.Working.
func NewEstimate(room func(heap int64) Room) *Estimate { return &Estimate{room: room} }

// Add counts a part of the file. It returns a *NoRoomError if the caller must keep no more of the
// file. That does not depend on part.Data, so the caller may count every row as new, and give Check
// the exact sum.
func (e *Estimate) Add(part Need) error {
	if e == nil {
		return nil
	}
	e.need.Add(part)
	if e.need.Working <= alwaysFits {
		return nil
	}
	if e.before == nil {
		e.before = new(e.room(heldHeap()))
	}
	if e.need.Working > e.before.Working {
		return &NoRoomError{e.need, *e.before}
	}
	return nil
}

// Check returns a *NoRoomError unless the whole file fits. final.Data replaces the sum so far, and
// final.Working is added to it.
func (e *Estimate) Check(final Need) error {
	if e == nil {
		return nil
	}
	e.need.Data = 0
	if err := e.Add(final); err != nil {
		return err
	}
	e.need = e.need.withSnapshot()
	room, fits := e.room(0), true
	if e.before != nil { // the heap now includes the file, and requests may have added data during the upload
		room.Working = max(0, e.before.Working-max(0, e.before.Data-room.Data))
		fits = e.need.Data+e.need.Working <= room.Working
	}
	if !fits || e.need.Data > room.Data {
		return &NoRoomError{e.need, room}
	}
	return nil
}

// NoRoomError reports that a file does not fit.
type NoRoomError struct {
	Need Need
	Room Room
}

// Extrapolate turns a *NoRoomError about the start of a file into one about all of it, and returns
// other errors as they are. skipRest returns the size of that start, and of the whole file.
func Extrapolate(err error, skipRest func() (read, all int64)) error {
	e, ok := errors.AsType[*NoRoomError](err)
	if !ok {
		return err
	}
	read, all := skipRest()
	factor := float64(all) / float64(read)
	return &NoRoomError{Need{int64(float64(e.Need.Data) * factor), int64(float64(e.Need.Working) * factor)}, e.Room}
}

func (e *NoRoomError) Error() string {
	mib := func(bytes int64) int64 { return (bytes + 1<<20 - 1) >> 20 }
	peak := e.Need.Data + e.Need.Working
	// Only a part of a higher limit becomes room, and the restore of data needs up to twice its heap.
	lacks := int64(max(float64(e.Need.Data-e.Room.Data)*2/restorePart, float64(peak-e.Room.Working)/lastingPart))
	free := fmt.Sprintf("only %d MiB free", e.Room.Working>>20)
	if peak <= e.Room.Working {
		free = fmt.Sprintf("room for only %d MiB of new data", e.Room.Data>>20)
	}
	return fmt.Sprintf("the file needs about %d MiB of memory, of which up to %d MiB is new data, but this node has %s below its limit of %d MiB; "+
		"raise the memory limit and any --max-memory of every node by %d MiB or more", mib(peak), mib(e.Need.Data), free, e.Room.Limit>>20, mib(lacks))
}
