package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/node/internal/durable/numbered"
	"github.com/openclaw/edge/persist/datafile"
)

// ManifestSuffix is appended to the path of a log's directory to form the path of its manifest.
const ManifestSuffix = ".manifest"

const (
	// maxLead bounds how far the log's number can be ahead of the manifest's, which a crash leaves
	// behind by a few. A log file beyond that is an operator's copy that is named after a date.
	maxLead = 1 << 20
	// headSize is the number of bytes that are read to recognize a log file.
	headSize = 64 << 10
)

// file is a log on disk: of the log files in a directory, the one with the highest number. Other
// files there are left alone. Store.io guards it.
type file struct {
	dir      string
	syncHook atomic.Pointer[func(*os.File) error]
	observe  func(time.Duration) // gets the duration of each sync

	number   uint64
	out      *os.File // nil if the file has to be replaced before the next append
	manifest *os.File // nil if the manifest could not be opened
	size     int64
	unsynced bool                     // the read method found records that may be only in the page cache
	synced   atomic.Pointer[manifest] // may be read without the lock
}

func fileName(number uint64) string { return numbered.Name(number) }

func (f *file) path() string { return numbered.Path(f.dir, f.number) }

// Files returns the paths of the log files in dir.
func Files(dir string) (paths []string, err error) {
	numbers, err := listLogs(dir, readManifest(dir).number)
	for _, number := range numbers {
		paths = append(paths, numbered.Path(dir, number))
	}
	return paths, err
}

// listLogs returns the numbers of the log files in dir, in ascending order. known is the number of
// a file that the node is known to have written, or 0. That file is listed however damaged it is.
// The others are recognized by their content.
func listLogs(dir string, known uint64) ([]uint64, error) {
	numbers, err := numbered.List(dir, "")
	return slices.DeleteFunc(numbers, func(number uint64) bool {
		if number == 0 || known > 0 && number > known+maxLead {
			return true
		}
		return number != known && !mayBeLog(numbered.Path(dir, number))
	}), err
}

// mayBeLog reports whether a file starts like a log, or the disk fails to read it. A file that the
// node has no permission to read is not its own.
func mayBeLog(path string) bool {
	head, err := datafile.Read(path, headSize)
	if err != nil {
		return !errors.Is(err, fs.ErrPermission)
	}
	return startsLikeLog(head)
}

// readManifest returns the zero value if the manifest is missing, which is possible because it is
// never synced.
func readManifest(dir string) manifest {
	b, _ := datafile.Read(dir+ManifestSuffix, 64)
	return decodeManifest(b)
}

// read returns the intact prefix of the log. An error means that synced data is missing from it.
func (f *file) read() (contents, error) {
	synced := readManifest(f.dir)
	numbers, err := listLogs(f.dir, synced.number)
	f.number = slices.Max(append(numbers, synced.number))
	if err != nil {
		return contents{}, err
	}
	if f.number == 0 {
		return contents{}, nil
	}
	b, err := os.ReadFile(f.path())
	c, intact := decodeFile(b)
	f.unsynced = intact > 0 && synced != manifest{f.number, intact}
	damaged := intact == 0 || f.number == synced.number && intact < synced.size
	if err == nil && damaged {
		err = fmt.Errorf("%s is damaged or truncated at offset %d", f.path(), intact)
	}
	return c, err
}

// syncInherited syncs the file that the previous run left behind.
func (f *file) syncInherited() error {
	out, err := os.OpenFile(f.path(), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.syncFile(out), out.Close())
}

// replace atomically and durably starts a new file, and deletes the older ones.
func (f *file) replace(content []byte) error {
	if err := datafile.MakeDir(f.dir); err != nil {
		return err
	}
	f.deleteUnfinished()
	previous := f.number
	number := numbered.Unused(f.dir, previous+1)
	next := numbered.Path(f.dir, number)
	if err := f.create(next, content); err != nil {
		return err
	}
	f.close()
	f.number = number
	f.size = int64(len(content))
	if err := datafile.SyncDir(f.dir); err != nil {
		return err
	}
	out, err := os.OpenFile(next, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	f.out = out
	f.manifest, _ = os.OpenFile(f.dir+ManifestSuffix, os.O_CREATE|os.O_WRONLY, 0o600)
	f.noteSynced()
	f.deleteOlder(previous)
	return nil
}

// create writes content to a temporary file, syncs it, and renames it to path.
func (f *file) create(path string, content []byte) error {
	out, err := os.OpenFile(path+datafile.Unfinished, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(content)
	if err == nil {
		err = f.syncFile(out)
	}
	return datafile.Commit(out, path, err)
}

// deleteOlder removes the log files before the current one, which has replaced previous. It ignores
// errors, because the next call tries again.
func (f *file) deleteOlder(previous uint64) {
	numbers, _ := listLogs(f.dir, previous)
	for _, number := range numbers {
		if number < f.number {
			os.Remove(numbered.Path(f.dir, number))
		}
	}
}

// deleteUnfinished removes the temporary files that crashes have left. One whose data never reached
// the disk is recognized by having the next number.
func (f *file) deleteUnfinished() {
	numbers, _ := numbered.List(f.dir, datafile.Unfinished)
	for _, number := range numbers {
		path := numbered.Path(f.dir, number) + datafile.Unfinished
		head, err := datafile.Read(path, headSize)
		if err == nil && (startsLikeLog(head) || number == f.number+1 && isUnwritten(head)) {
			os.Remove(path)
		}
	}
}

// append writes records to the end of the file, and syncs them if sync is true. After an error it
// closes the file, which must then be replaced: the kernel may have dropped the dirty pages, so a
// second sync would prove nothing.
func (f *file) append(records []byte, sync bool) error {
	_, err := f.out.WriteAt(records, f.size)
	if err == nil && sync {
		err = f.syncFile(f.out)
	}
	if err != nil {
		_ = f.out.Truncate(f.size) // the records were never acknowledged, so a failure to remove them is harmless
		f.close()
		return err
	}
	f.size += int64(len(records))
	if sync {
		f.noteSynced()
	}
	return nil
}

func (f *file) syncFile(out *os.File) error {
	began := time.Now()
	defer func() { f.observe(time.Since(began)) }()
	if hook := f.syncHook.Load(); hook != nil {
		return (*hook)(out)
	}
	return out.Sync()
}

func (f *file) noteSynced() {
	m := manifest{f.number, f.size}
	f.synced.Store(&m)
	if f.manifest != nil {
		_, _ = f.manifest.WriteAt(m.encode(), 0) // if this fails, the previous value is still a valid lower bound
	}
}

func (f *file) exists() bool {
	_, err := os.Stat(f.path())
	return err == nil
}

func (f *file) close() {
	f.out.Close()
	f.manifest.Close()
	f.out, f.manifest = nil, nil
}
