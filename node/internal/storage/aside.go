package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
)

// DATA_DIR/aside holds copies of unusable stored values, for an operator to inspect. A file's name
// is the key, with underscores for colons, and a hash of the content, so that the next start does
// not save it again. Values beyond the limits are only logged.
const (
	asideDir   = "aside"
	maxAside   = 64
	asideBytes = 64 << 20
)

// keepAside saves a copy of an unusable value. Package snapshot has already logged the reason.
func (s *Service) keepAside(key string, data []byte, why error) {
	s.cfg.Dropped.Record(dropped.SegmentInvalid, "key", key)
	dir := s.cfg.Settings.DataFile(asideDir)
	if dir == "" {
		return
	}
	name := filepath.Join(dir, fmt.Sprintf("%s-%016x", asideName(key), xxhash.Sum64(data)))
	switch err := writeAside(dir, name, data); {
	case errors.Is(err, fs.ErrExist): // saved by an earlier run
	case err != nil:
		s.cfg.Logger.Warn("skipped an unusable snapshot value and could not save a copy of it", "key", key, "why", why, "err", err)
	default:
		s.cfg.Logger.Warn("skipped an unusable snapshot value and saved a copy of it", "key", key, "why", why, "kept", name)
	}
}

// noteMissing counts a value that a store has lost.
func (s *Service) noteMissing(store, what string) {
	s.cfg.Dropped.Record(dropped.SegmentMissing, "store", store, "value", what)
	s.noteLoss(store == "disk" || s.isOwn(store), "")
}

// asideName turns a key into a safe file name. Keys are untrusted, because others can write to the
// store.
func asideName(key string) string {
	clean := strings.Map(func(r rune) rune {
		isLetter := r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z'
		isDigit := r >= '0' && r <= '9'
		if isLetter || isDigit || strings.ContainsRune("._-", r) {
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
		return fmt.Errorf("%s has %d files and would grow to %d bytes (maximum %d files and %d bytes); inspect the files, then delete them",
			dir, len(held), size, maxAside, asideBytes)
	}
	return os.WriteFile(name, data, 0o600)
}
