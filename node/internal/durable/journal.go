package durable

import (
	"errors"
	"io/fs"
	"log/slog"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/edge/node/internal/durable/numbered"
	"github.com/openclaw/edge/persist/datafile"
)

const (
	largeJournal = 64 << 20  // journal size in bytes at which a snapshot is requested
	probeSize    = 1 << 20   // bytes that must fit before a journal that has failed is used again
	maxJournal   = 512 << 20 // journal size in bytes above which appends fail; reached only if snapshots keep failing
)

// retiredMark is the name of a file that d343fc4 wrote into the journal's directory.
const retiredMark = "mark"

var (
	errClosed  = errors.New("the journal is not open")
	errFull    = errors.New("the journal is full, because no snapshot could be saved in the data directory")
	errNoSpace = errors.New("the disk is almost full")
	errHung    = errors.New("the disk does not respond")
)

// Journal keeps entries in numbered files of a directory, until a snapshot contains them. Other
// files there are left alone. It is safe for concurrent use.
//
// Files are only appended to, and deleted whole. A database such as bbolt would keep the names of
// erased customers in its free pages.
type Journal struct {
	dir   string
	log   *slog.Logger
	large chan struct{}

	manifest manifest

	syncFile func(*os.File) error // tests replace these two
	syncDir  func(string) error

	mu      sync.Mutex // guards the fields down to probed; never held during I/O
	closed  error      // why nothing can be appended; nil: the journal is open
	writes  stage
	syncs   stage
	syncDue *time.Timer // timer for the next sync; nil if all writes are synced or a sync is queued
	probed  time.Time

	files    sync.Mutex // held while files are written or deleted, and guards the rest
	current  uint64     // number of the file to append to
	file     *os.File   // the current file, or nil if it is not open; the next sync closes it
	unsynced unsynced
	sizes    map[uint64]int64 // size by file number, for the files that a snapshot can make obsolete
	first    uint64           // files with lower numbers are from earlier runs, or are covered by the snapshot
	synced   map[uint64]int64 // the bytes of each file that a restart must find
	limit    int64            // maxJournal, except in tests
}

// NewJournal returns a journal in a directory. Appends fail until it is opened.
func NewJournal(dir string, log *slog.Logger) *Journal {
	j := &Journal{
		dir: dir, log: log, large: make(chan struct{}, 1), closed: errClosed,
		sizes: map[uint64]int64{}, synced: map[uint64]int64{}, limit: maxJournal,
	}
	j.manifest.path, j.manifest.sizes = dir+ManifestSuffix, map[uint64]int64{}
	j.syncFile, j.syncDir = (*os.File).Sync, datafile.SyncDir
	j.writes, j.syncs = stage{do: j.flush, hungAfter: writeHungAfter}, stage{do: func([]byte) error { return j.syncFiles() }, hungAfter: syncHungAfter}
	return j
}

func (j *Journal) path(number uint64) string { return numbered.Path(j.dir, number) }

// Files returns the paths of the journal files in dir.
func Files(dir string) (paths []string, err error) {
	m := manifest{path: dir + ManifestSuffix}
	numbers, err := listFiles(dir, m.load())
	for _, number := range numbers {
		paths = append(paths, numbered.Path(dir, number))
	}
	return paths, err
}

// listFiles returns the numbers of the journal files in dir, in ascending order. Those in synced,
// the content of the manifest, are listed however damaged they are. The others are recognized by
// their content.
func listFiles(dir string, synced map[uint64]int64) ([]uint64, error) {
	numbers, err := numbered.List(dir, "")
	return slices.DeleteFunc(numbers, func(number uint64) bool {
		return synced[number] == 0 && !mayBeJournal(numbered.Path(dir, number))
	}), err
}

// mayBeJournal reports whether a file starts like a journal, or the disk fails to read it. A file
// that the node has no permission to read is not its own.
func mayBeJournal(path string) bool {
	head, err := datafile.Read(path, 2*maxRecord)
	if err != nil {
		return !errors.Is(err, fs.ErrPermission)
	}
	return startsLikeJournal(head)
}

// open passes the entries that earlier runs of the node have left to the callback each, and then
// allows appends. A file that cannot be read is logged and left alone. It returns the files that
// lack data which had been synced.
func (j *Journal) open(each func(entry []byte)) (incomplete []string) {
	j.files.Lock()
	defer j.files.Unlock()
	var closed error
	intact, synced := map[uint64]int64{}, j.manifest.load()
	numbers, err := listFiles(j.dir, synced)
	if err != nil {
		closed = err
		j.log.Error("the journal cannot be read, so recent administrative writes and strict decisions may be missing; repair the data directory, then restart", "err", err)
	}
	for _, number := range numbers {
		j.current = max(j.current, number+1)
		if intact[number], err = j.replay(number, synced[number], each); err != nil {
			j.log.Error("a journal file cannot be read, so recent administrative writes and strict decisions may be missing; it is kept for the next start",
				"file", j.path(number), "err", err)
		}
	}
	for _, number := range slices.Sorted(maps.Keys(synced)) {
		j.current = max(j.current, number+1)
		if intact[number] < synced[number] {
			incomplete = append(incomplete, j.path(number))
		}
	}
	j.first = j.current
	_ = os.Remove(filepath.Join(j.dir, retiredMark)) // nothing reads it, so a failure is harmless
	j.mu.Lock()
	defer j.mu.Unlock()
	j.closed = closed
	return incomplete
}

// replay passes the intact entries of one file to the callback each. It returns the number of bytes
// before the first damaged one.
func (j *Journal) replay(number uint64, synced int64, each func(entry []byte)) (intact int64, err error) {
	f, err := os.Open(j.path(number))
	if err != nil {
		return 0, err
	}
	defer f.Close()
	size := int64(0)
	intact, skipped, err := readRecords(f, synced, func(entry []byte) {
		size += int64(recordHeader + len(entry))
		each(entry)
	})
	if err != nil {
		return 0, err
	}
	if skipped > 0 && intact >= synced { // if synced bytes are missing, the open method reports the loss instead
		j.log.Warn("skipped an incomplete or damaged part of a journal file; at the end of the file, this is normally a write that a crash interrupted; elsewhere, acknowledged writes may be lost",
			"file", f.Name(), "offset", intact, "bytes", skipped)
	}
	j.sizes[number] = size + skipped
	return intact, nil
}

// size returns the bytes in all files.
func (j *Journal) size() (bytes int64) {
	j.files.Lock()
	defer j.files.Unlock()
	for _, n := range j.sizes {
		bytes += n
	}
	return bytes
}

// flush appends records to the current file. If records is empty, it only probes whether writing works.
func (j *Journal) flush(records []byte) error {
	size := j.size() + int64(len(records))
	j.files.Lock()
	defer j.files.Unlock()
	if len(records) == 0 {
		size += probeSize
	}
	if size >= min(largeJournal, j.limit) {
		select {
		case j.large <- struct{}{}:
		default:
		}
	}
	if size > j.limit {
		return errFull
	}
	if err := j.openFile(); err != nil {
		return err
	}
	if len(records) == 0 {
		return j.writeProbe()
	}
	return j.write(records)
}

// create opens a file for appending. It creates the file and the directory if they are missing.
// Caller holds files.
func (j *Journal) create(number uint64) (*os.File, error) {
	if err := datafile.MakeDir(j.dir); err != nil {
		return nil, err
	}
	return os.OpenFile(j.path(number), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
}

// openFile opens the current file. That happens again after each sync, which also replaces a file
// that somebody has deleted.
func (j *Journal) openFile() error {
	if j.file != nil {
		return nil
	}
	if _, isCreated := j.sizes[j.current]; !isCreated {
		j.current = numbered.Unused(j.dir, j.current)
	}
	f, err := j.create(j.current)
	if err != nil {
		return err
	}
	info, err := f.Stat()
	if err != nil {
		return errors.Join(err, f.Close())
	}
	if info.Size() < j.synced[j.current] {
		j.synced[j.current] = math.MaxInt64 // synced data was lost, so the next start must report the file however much it grows
	}
	j.file, j.sizes[j.current] = f, info.Size()
	j.unsynced.files = append(j.unsynced.files, f)
	j.unsynced.dir = j.unsynced.dir || info.Size() == 0
	return nil
}

func (j *Journal) write(records []byte) error {
	size, b := j.sizes[j.current], records
	if size == 0 {
		b = append([]byte(fileMagic), records...)
	}
	_, err := j.file.Write(b)
	if err != nil && j.file.Truncate(size) == nil {
		return err
	}
	j.sizes[j.current] += int64(len(b))
	if err != nil {
		j.nextFile() // nothing may follow a partial record
		return err
	}
	if j.unsynced.sizes == nil {
		j.unsynced.sizes = map[uint64]int64{}
	}
	j.unsynced.records, j.unsynced.sizes[j.current] = append(j.unsynced.records, records), j.sizes[j.current]
	return nil
}

func (j *Journal) nextFile() {
	j.file = nil
	j.current++
}

// writeProbe writes a file that is no part of the journal, and deletes it.
func (j *Journal) writeProbe() error {
	path := filepath.Join(j.dir, "probe")
	return errors.Join(os.WriteFile(path, make([]byte, probeSize), 0o600), os.Remove(path))
}

// Large receives a value when the journal has grown so much that a snapshot should be saved ahead
// of schedule.
func (j *Journal) Large() <-chan struct{} { return j.large }

// Checkpoint must be called before a snapshot reads the state, which includes every entry appended
// so far. The returned function deletes the files with those entries. Call it once the snapshot is
// stored.
func (j *Journal) Checkpoint() (truncate func()) {
	j.files.Lock()
	defer j.files.Unlock()
	if j.sizes[j.current] > 0 {
		j.nextFile()
	}
	end := j.current
	return func() {
		if err := j.manifest.release(end); err != nil {
			j.log.Warn("cannot update the journal's manifest; the next start may report a loss by mistake", "err", err)
		}
		j.files.Lock()
		defer j.files.Unlock()
		j.first = max(j.first, end)
		maps.DeleteFunc(j.synced, func(number uint64, _ int64) bool { return number < end })
		for _, number := range slices.Sorted(maps.Keys(j.sizes)) {
			if number >= end {
				break
			}
			// The directory is not synced: a file that returns after a power cut is only replayed
			// again.
			if err := os.Remove(j.path(number)); err != nil && !errors.Is(err, fs.ErrNotExist) {
				j.log.Warn("cannot delete a journal file; retrying after the next snapshot", "err", err)
				return
			}
			delete(j.sizes, number)
		}
	}
}
