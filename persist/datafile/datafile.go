// Package datafile reads and replaces the files in a node's data directory.
package datafile

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"syscall"
)

// Unfinished is the suffix of a file that is still being written. A process that is killed during
// the write leaves that file behind.
const Unfinished = ".new"

// Write replaces a file by one with this content. A reader finds all of the old content, or all of
// the new one. If Write fails, the old file stays.
func Write(path string, content []byte, mode fs.FileMode) error {
	return replace(path, mode, nil, content)
}

// WriteSynced is Write for a file that has to survive a power cut: it syncs the file and its
// directory. If only the latter fails, readers find the new content, but a power cut may undo it.
func WriteSynced(path string, content []byte, mode fs.FileMode) error {
	return WritePartsSynced(path, mode, content)
}

// WritePartsSynced is WriteSynced for content that is too large to be joined first.
func WritePartsSynced(path string, mode fs.FileMode, parts ...[]byte) error {
	return replace(path, mode, (*os.File).Sync, parts...)
}

// replace writes content to a temporary file and renames it to path. Unless sync is nil, it calls
// sync on the file and on its directory.
func replace(path string, mode fs.FileMode, sync func(*os.File) error, parts ...[]byte) error {
	f, err := os.OpenFile(path+Unfinished, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, mode)
	if err != nil {
		return err
	}
	for i := 0; i < len(parts) && err == nil; i++ {
		_, err = f.Write(parts[i])
	}
	if err == nil && sync != nil {
		err = sync(f)
	}
	if err = Commit(f, path, err); err != nil || sync == nil {
		return err
	}
	return syncDir(filepath.Dir(path), sync)
}

// Commit closes a temporary file, and renames it to path. If that fails, or if err says that writing
// has failed, it removes the file instead, which frees the space of a full disk.
func Commit(f *os.File, path string, err error) error {
	if err = errors.Join(err, f.Close()); err == nil {
		err = os.Rename(f.Name(), path)
	}
	if err != nil {
		os.Remove(f.Name())
	}
	return err
}

// SyncDir makes the names in a directory survive a power cut, where the file system supports that.
func SyncDir(dir string) error { return syncDir(dir, (*os.File).Sync) }

func syncDir(dir string, sync func(*os.File) error) error {
	if runtime.GOOS == "windows" {
		return nil
	}
	f, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	if err = sync(f); errors.Is(err, syscall.EINVAL) || errors.Is(err, errors.ErrUnsupported) {
		return nil
	}
	return err
}

// MakeDir creates a private directory in the data directory if it is missing, and syncs its name.
// It also recreates a deleted data directory.
func MakeDir(dir string) error { return makeDir(dir, (*os.File).Sync) }

func makeDir(dir string, sync func(*os.File) error) error {
	if _, err := os.Stat(dir); err == nil {
		return nil
	}
	parent := filepath.Dir(dir)
	if err := os.MkdirAll(parent, 0o755); err != nil {
		return err
	}
	if err := os.Mkdir(dir, 0o700); err != nil {
		return err
	}
	err := syncDir(parent, sync)
	if err != nil {
		os.Remove(dir) // the next call would otherwise find the directory, and skip the sync that has just failed
	}
	return err
}

// Read returns the content of a file. It reads at most limit+1 bytes, so the caller can detect a
// file that exceeds limit.
func Read(path string, limit int) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	return io.ReadAll(io.LimitReader(f, int64(limit)+1))
}
