// Package disk stores values as files in a directory.
package disk

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/datafile"
)

// Store keeps one file for each key, in a directory that no other process uses. Files are replaced
// atomically, and Put returns only after they are synced. So after any crash, a file holds either
// its old value or its new one.
//
// A file of an unknown format may be a later version's. It is never deleted, and never overwritten,
// as each process has keys of its own.
type Store struct {
	name, dir string
	writing   sync.Mutex // held by Put and Delete, which compare versions before they change a file
}

var _ interface {
	persist.Store
	persist.KeyChecker
	persist.SpaceChecker
} = (*Store)(nil)

const (
	suffix   = ".value" // appended to file names, so that no key maps to ".." or to the name of an unfinished file
	parallel = 8        // files written concurrently; the system batches their syncs, and more would not be faster
)

// Open returns a Store for dir, and creates the directory if necessary. name is what the Name
// method returns.
func Open(name, dir string) (*Store, error) {
	d := &Store{name: name, dir: dir}
	if err := datafile.MakeDir(dir); err != nil {
		return nil, d.fail("open", err)
	}
	files, err := os.ReadDir(dir)
	if err != nil {
		return nil, d.fail("open", err)
	}
	for _, f := range files {
		if strings.HasSuffix(f.Name(), suffix+datafile.Unfinished) {
			os.Remove(filepath.Join(dir, f.Name())) // left behind by a process that was killed
		}
	}
	return d, nil
}

func (d *Store) Name() string       { return d.name }
func (d *Store) Lag() time.Duration { return 0 }
func (d *Store) Close() error       { return nil }

func (d *Store) path(key string) string { return filepath.Join(d.dir, url.QueryEscape(key)+suffix) }

// keyOf returns the key that a file stores, or false if the file is not a value file.
func keyOf(f fs.DirEntry) (key string, ok bool) {
	name, ok := strings.CutSuffix(f.Name(), suffix)
	key, err := url.QueryUnescape(name)
	return key, ok && err == nil
}

// Put writes the values and syncs them. It skips a value if a newer version is already stored.
func (d *Store) Put(ctx context.Context, values []persist.Value) error {
	if err := ctx.Err(); err != nil {
		return d.fail("put", err)
	}
	d.writing.Lock()
	defer d.writing.Unlock()
	err := datafile.MakeDir(d.dir) // in case somebody has deleted it
	if err != nil {
		return d.fail("put", err)
	}
	var files errgroup.Group
	files.SetLimit(parallel)
	for _, v := range values {
		files.Go(func() error {
			if held, _, err := readHead(d.path(v.Key)); err == nil && held > v.Version {
				return nil
			}
			return writeFile(d.path(v.Key), v)
		})
	}
	if err := files.Wait(); err != nil {
		return d.fail("put", err)
	}
	return nil
}

// Get calls the function each for every key that exists. If a file is damaged or has an unknown
// format, its whole content is passed as the value, because the caller verifies a checksum of its
// own. If a file cannot be read at all, Get reads the others first and then returns that error. The
// callback may call the store.
func (d *Store) Get(ctx context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	var unread error
	for _, k := range keys {
		if err := ctx.Err(); err != nil {
			return d.fail("get", err)
		}
		version, data, err := readFile(d.path(k.Key))
		if err != nil {
			if !errors.Is(err, fs.ErrNotExist) {
				unread = err
			}
			continue
		}
		if err := each(persist.Value{Key: k.Key, Version: version, Data: data}); err != nil {
			return err
		}
	}
	if unread != nil {
		return d.fail("get", unread)
	}
	return nil
}

// List returns the entries whose keys start with prefix. A deleted directory counts as empty.
func (d *Store) List(ctx context.Context, prefix string) ([]persist.Entry, error) {
	files, err := os.ReadDir(d.dir)
	if errors.Is(err, fs.ErrNotExist) {
		err = nil
	}
	if err = errors.Join(ctx.Err(), err); err != nil {
		return nil, d.fail("list", err)
	}
	var found []persist.Entry
	for _, f := range files {
		if key, ok := keyOf(f); ok && strings.HasPrefix(key, prefix) {
			found = d.find(found, key)
		}
	}
	return found, nil
}

// Look returns the entries for those of the keys that exist. It reads only eight bytes of each file.
func (d *Store) Look(ctx context.Context, keys []string) (found []persist.Entry, err error) {
	if err := ctx.Err(); err != nil {
		return nil, d.fail("list", err)
	}
	for _, key := range keys {
		found = d.find(found, key)
	}
	return slices.DeleteFunc(found, func(e persist.Entry) bool { return e.Version == 0 }), nil // omit truncated or unreadable files
}

// find appends the entry for key to the slice found, if the key's file exists. An unreadable file
// is listed with version 0 instead of failing the whole listing. Get reports its error later.
func (d *Store) find(found []persist.Entry, key string) []persist.Entry {
	version, size, err := readHead(d.path(key))
	if errors.Is(err, fs.ErrNotExist) {
		return found
	}
	return append(found, persist.Entry{Key: key, Version: version, Size: size})
}

// Delete removes each key whose version matches, or is given as 0. It does not sync the directory:
// a file that reappears after a power cut will be found and deleted again.
func (d *Store) Delete(ctx context.Context, keys []persist.Entry) error {
	d.writing.Lock()
	defer d.writing.Unlock()
	for _, k := range keys {
		version, _, err := readHead(d.path(k.Key))
		if err == nil && (k.Version == 0 || k.Version == version) {
			err = os.Remove(d.path(k.Key))
		}
		if err = errors.Join(ctx.Err(), err); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return d.fail("delete", err)
		}
	}
	return nil
}

// fail wraps err in a persist.Error that tells the operator what to do.
func (d *Store) fail(op string, err error) *persist.Error {
	kind, do := persist.Failed, "check the disk"
	switch {
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		do = "the operation was not started"
	case errors.Is(err, syscall.ENAMETOOLONG):
		kind, do = persist.Rejected, "the name is too long for this file system"
	case errors.Is(err, syscall.ENOSPC), errors.Is(err, syscall.EDQUOT):
		do = "the disk is full; free some space"
	case errors.Is(err, syscall.EROFS), errors.Is(err, fs.ErrPermission):
		kind, do = persist.Misconfigured, "make the directory writable for the user that runs the node, or choose another --data-dir"
	case errors.Is(err, fs.ErrNotExist), errors.Is(err, syscall.ENOTDIR):
		kind, do = persist.Misconfigured, "the path must be a directory; create it, or choose another --data-dir"
	}
	return &persist.Error{Store: d.name, Op: op, Kind: kind, Err: fmt.Errorf("%s: %w: %s", d.dir, err, do)}
}
