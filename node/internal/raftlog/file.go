package raftlog

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/persist/datafile"
)

// ManifestSuffix is appended to the path of a log's directory to form the path of its manifest.
const ManifestSuffix = ".manifest"

// file is a log on disk: the file with the highest number in a directory. Store.io guards it.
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

func fileName(number uint64) string { return fmt.Sprintf("%08d", number) }

func (f *file) path() string { return filepath.Join(f.dir, fileName(f.number)) }

// read returns the intact prefix of the log. An error means that synced data is missing from it.
func (f *file) read() (contents, error) {
	b, _ := datafile.Read(f.dir+ManifestSuffix, 64) // the manifest is never synced, so it may be missing
	synced := decodeManifest(b)
	f.number = synced.number
	names, err := os.ReadDir(f.dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return contents{}, err
	}
	for _, name := range names {
		if number, err := strconv.ParseUint(name.Name(), 10, 63); err == nil {
			f.number = max(f.number, number)
		}
	}
	if f.number == 0 {
		return contents{}, nil
	}
	b, err = os.ReadFile(f.path())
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

// replace atomically and durably starts a new file, and deletes the others.
func (f *file) replace(content []byte) error {
	if err := datafile.MakeDir(f.dir); err != nil {
		return err
	}
	next := filepath.Join(f.dir, fileName(f.number+1))
	if err := f.create(next, content); err != nil {
		return err
	}
	f.close()
	f.number++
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
	f.deleteOthers()
	return nil
}

// create writes content to a temporary file, syncs it, and renames it to path.
func (f *file) create(path string, content []byte) error {
	out, err := os.OpenFile(path+datafile.Unfinished, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, 0o600)
	if err != nil {
		return err
	}
	_, err = out.Write(content)
	if err == nil {
		err = f.syncFile(out)
	}
	err = errors.Join(err, out.Close())
	if err == nil {
		err = os.Rename(out.Name(), path)
	}
	if err != nil {
		os.Remove(out.Name())
	}
	return err
}

// deleteOthers removes all files in the directory except the current one. It ignores errors, because the next call tries again.
func (f *file) deleteOthers() {
	names, _ := os.ReadDir(f.dir)
	for _, name := range names {
		if name.Name() != fileName(f.number) {
			os.Remove(filepath.Join(f.dir, name.Name()))
		}
	}
}

// append writes records to the end of the file, and syncs them if sync is true. After an error it closes the file, which must then be
// replaced: the kernel may have dropped the dirty pages, so a second sync would prove nothing.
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
