package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/cespare/xxhash/v2"
	"github.com/gofrs/flock"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/persist/datafile"
)

// noDisk tells that a file cannot be written because its disk is full or read-only. A node starts all the
// same, and serves from memory. What a person has to set right, as rights or the path, still ends the start.
func noDisk(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EROFS)
}

// lockDataDir makes dir this process's own, until unlock or its death. "" is nobody's.
func lockDataDir(dir string) (unlock func(), err error) {
	if dir == "" {
		return func() {}, nil
	}
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return nil, fmt.Errorf("data directory: %w; choose another with --data-dir", err)
	}
	_ = datafile.SyncDir(filepath.Dir(filepath.Clean(dir))) // dir may be new; its parent need not be readable
	lock := flock.New(filepath.Join(dir, "lock"))
	locked, err := lock.TryLock()
	switch {
	case err != nil:
		return nil, fmt.Errorf("data directory: %w; run as the user who owns it, or choose another with --data-dir", err)
	case !locked:
		return nil, fmt.Errorf("data directory %s is in use by another openclaw-edge process; choose another with --data-dir", dir)
	}
	return func() { lock.Unlock() }, nil
}

// writeAddresses puts the file in place whole: a program that polls for it never reads half of it.
// forget removes it, so that nobody talks to a node that is gone.
func writeAddresses(dir string, a config.Addresses) (forget func(), err error) {
	if dir == "" {
		return func() {}, nil
	}
	b, err := json.Marshal(a)
	if err != nil {
		return nil, err
	}
	path := filepath.Join(dir, "addresses.json")
	if err := datafile.Write(path, append(b, '\n'), 0o644); err != nil {
		return nil, fmt.Errorf("data directory: %w", err)
	}
	return func() { awaitDisk(inBackground(func() { os.Remove(path) })) }, nil
}

// DATA_DIR/aside keeps what was found in a store and could not be used, for a person to look
// at: the store's key with its colons as underscores, and a hash of the content, so that the
// next start does not keep it again. Beyond the bounds things are only logged.
const (
	asideDir   = "aside"
	maxAside   = 64
	asideBytes = 64 << 20
)

// keepAside keeps one value; persist has logged why it is of no use.
func (n *Node) keepAside(key string, data []byte, why error) {
	n.dropped.Record(dropped.SegmentInvalid, "key", key)
	dir := n.cfg.DataFile(asideDir)
	if dir == "" {
		return
	}
	name := filepath.Join(dir, fmt.Sprintf("%s-%016x", asideName(key), xxhash.Sum64(data)))
	switch err := writeAside(dir, name, data); {
	case errors.Is(err, fs.ErrExist): // kept at an earlier start
	case err != nil:
		n.log.Warn("skipped an unusable snapshot value and could not save a copy of it", "key", key, "why", why, "err", err)
	default:
		n.log.Warn("skipped an unusable snapshot value and saved a copy of it", "key", key, "why", why, "kept", name)
	}
}

// asideName is a key as a file's name: keys come from a store that others write to.
func asideName(key string) string {
	clean := strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r >= '0' && r <= '9' || strings.ContainsRune("._-", r) {
			return r
		}
		return '_'
	}, key)
	return strings.TrimLeft(clean[:min(len(clean), 180)], ".")
}

func writeAside(dir, name string, data []byte) error {
	if _, err := os.Stat(name); err == nil {
		return fs.ErrExist
	}
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return err
	}
	held, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	size := int64(len(data))
	for _, e := range held {
		if info, err := e.Info(); err == nil {
			size += info.Size()
		}
	}
	if len(held) >= maxAside || size > asideBytes {
		return fmt.Errorf("%s has %d files and would grow to %d bytes (maximum %d files and %d bytes); inspect the files, then delete them", dir, len(held), size, maxAside, asideBytes)
	}
	return os.WriteFile(name, data, 0o600)
}
