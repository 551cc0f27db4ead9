package snapshot

import (
	"encoding/binary"
	"maps"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/persist"
	diskstore "github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/stores"
)

func openDisk(t testing.TB, dir string) *diskstore.Store {
	t.Helper()
	d, err := diskstore.Open("disk", dir)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

// sealed adds the checksum with which a stored segment ends.
func sealed(b []byte) []byte { return binary.BigEndian.AppendUint64(b, xxhash.Sum64(b)) }

// Files of the disk are deleted between two saves, and nothing changes meanwhile. The next save
// writes them again, whether the disk is the only store or one more copy.
func TestALossOfFilesIsNoticedInTheRound(t *testing.T) {
	for name, lose := range map[string]func(dir string) error{
		"one file":         func(dir string) error { return os.Remove(anyFile(dir)) },
		"one file, cut":    func(dir string) error { return os.Truncate(anyFile(dir), 0) },
		"the directory":    os.RemoveAll,
		"the one above it": func(dir string) error { return os.RemoveAll(filepath.Dir(dir)) },
	} {
		for _, alone := range []bool{true, false} {
			t.Run(name, func(t *testing.T) {
				dir := filepath.Join(t.TempDir(), "data", "snapshots")
				y := twoPartToy()
				cfg := toyConfig(y, newMemory("kv", 0), nil, nil)
				cfg.Disk = openDisk(t, dir)
				if alone {
					cfg.Primary, cfg.Disk, cfg.Shared = cfg.Disk, nil, false
				}
				h := mustNew(t, cfg)
				if err := h.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
				if err := lose(dir); err != nil {
					t.Fatal(err)
				}
				if err := h.save(t.Context(), false); err != nil {
					t.Fatal(err)
				}
				again := newToy(toySegments)
				cfg = toyConfig(again, newMemory("kv", 0), nil, nil)
				cfg.Disk, cfg.Writer = openDisk(t, dir), 2
				if _, err := mustNew(t, cfg).Restore(t.Context()); err != nil {
					t.Fatal(err)
				}
				if !maps.Equal(again.content(), y.content()) {
					t.Errorf("restored %v of %v", again.content(), y.content())
				}
			})
		}
	}
}

// twoPartToy returns a state in which every segment has two entries and is packed into two parts.
func twoPartToy() *toy {
	y := newToy(toySegments)
	y.pieces = 2
	for i := range toySegments {
		y.raise(i, "x", i+1)
		y.raise(i, "y", i+1)
	}
	return y
}

func anyFile(dir string) string {
	files, _ := filepath.Glob(filepath.Join(dir, "*"))
	return files[len(files)/2]
}

// An older version runs for a while on files that a later version wrote in formats unknown to it.
// All those files still exist afterwards.
func TestFilesOfALaterVersionOutliveThisOne(t *testing.T) {
	seeds.SkipSlow(t)
	synctest.Test(t, func(t *testing.T) {
		dir := t.TempDir()
		d := openDisk(t, dir)
		stores.Put(t, d, persist.Value{Key: "rating_bucket:00:a:0000000000000009", Version: 7, Data: sealed([]byte("OCsg\x02a later format"))},
			persist.Value{Key: "rating_bucket:99:a:0000000000000009", Version: 7, Data: []byte("a segment that is not known")})
		for _, name := range []string{"rating_bucket%3A01%3Aa%3A0000000000000009.value", "rating_bucket%3A02%3Aa%3A0000000000000009.value2"} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte("another layout, with a checksum elsewhere"), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		before := filesOf(t, dir)
		y := fullToy()
		cfg := toyConfig(y, nil, nil, nil)
		cfg.Primary, cfg.Shared = d, false
		h := mustNew(t, cfg)
		h.Restore(t.Context())
		stop := run(t, h)
		for i := range 10 {
			time.Sleep(time.Hour)
			y.raise(i%toySegments, "x", 100+i)
		}
		stop()
		if err := h.Finish(t.Context()); err != nil {
			t.Error(err)
		}
		after := filesOf(t, dir)
		for name, content := range before {
			if after[name] != content {
				t.Errorf("%s is gone, or has changed", name)
			}
		}
		if len(after) != len(before)+toySegments {
			t.Errorf("%d files, and before there were %d", len(after), len(before))
		}
	})
}

func filesOf(t *testing.T, dir string) map[string]string {
	t.Helper()
	files, err := os.ReadDir(dir)
	if err != nil {
		t.Fatal(err)
	}
	all := map[string]string{}
	for _, f := range files {
		b, err := os.ReadFile(filepath.Join(dir, f.Name()))
		if err != nil {
			t.Fatal(err)
		}
		all[f.Name()] = string(b)
	}
	return all
}
