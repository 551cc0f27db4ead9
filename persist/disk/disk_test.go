package disk

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/datafile"
	"github.com/openclaw/edge/testnet/stores"
)

func openDisk(t testing.TB, dir string) *Store {
	t.Helper()
	d, err := Open("disk", dir)
	if err != nil {
		t.Fatal(err)
	}
	return d
}

func TestDiskKeepsTheLaws(t *testing.T) { stores.Laws(t, openDisk(t, t.TempDir())) }

func TestDiskHoldsWhatItHeldBeforeARestart(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new", "snapshots")
	d := openDisk(t, dir)
	for i := range 40 {
		stores.Put(t, d, persist.Value{Key: fmt.Sprint("k", i%13), Version: uint64(i), Data: stores.Bytes(100_000, uint64(i))})
	}
	want := stores.Holds(t, d, "")
	// A partial file from a process that was killed while writing is not a value, and is removed.
	half := d.path("k1") + datafile.Unfinished
	if err := os.WriteFile(half, stores.Bytes(1000, 1), 0o600); err != nil {
		t.Fatal(err)
	}
	if got := stores.Holds(t, openDisk(t, dir), ""); len(got) != 13 || !reflect.DeepEqual(got, want) {
		t.Errorf("%d keys, or they differ", len(got))
	}
	if _, err := os.Stat(half); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("half a file stays: %v", err)
	}
}

func TestOpenKeepsForeignFiles(t *testing.T) {
	dir := t.TempDir()
	foreign := filepath.Join(dir, "edge.backup"+datafile.Unfinished)
	if err := os.WriteFile(foreign, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	openDisk(t, dir)
	if _, err := os.Stat(foreign); err != nil {
		t.Error(err)
	}
}

// The first release stored an expiry time in each file. The value is still read after that time.
func TestWhatWasToEndIsStillRead(t *testing.T) {
	d := openDisk(t, t.TempDir())
	file := append(stores.Bytes(8, 1), 0, 0, 1, 0, 0, 0, 0, 0) // expired in 2004
	file = append(file, "value"...)
	file = binary.BigEndian.AppendUint64(file, xxhash.Sum64(file))
	if err := os.WriteFile(d.path("old"), file, 0o600); err != nil {
		t.Fatal(err)
	}
	if got := stores.Holds(t, d, ""); string(got["old"].Data) != "value" {
		t.Errorf("it holds %v", got)
	}
}

func TestADirectoryThatCannotBeUsedSaysWhatToDo(t *testing.T) {
	d := openDisk(t, t.TempDir())
	file := filepath.Join(d.dir, "file")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, itself := Open("disk", file)
	_, inTheWay := Open("disk", filepath.Join(file, "snapshots"))
	for what, err := range map[string]error{
		// The permission error is simulated, because the test may run as root, who can write anywhere.
		"a file itself": itself, "a file in the way": inTheWay, "not writable": d.fail("open", fs.ErrPermission),
	} {
		var e *persist.Error
		misconfigured := errors.As(err, &e) && e.Kind == persist.Misconfigured && e.Op == "open"
		if !misconfigured || !strings.Contains(err.Error(), "--data-dir") || !strings.Contains(err.Error(), d.dir) {
			t.Errorf("%s: %v", what, err)
		}
	}
}

// Damage to one file affects only that file. Its content is returned unchanged, and the file is
// kept, because a later version may have written it.
func TestAFileOfAnotherLayoutIsHandedOnAndStays(t *testing.T) {
	for what, damage := range map[string]func(b []byte) []byte{
		"cut off":         func(b []byte) []byte { return b[:len(b)/2] },
		"cut to nothing":  func([]byte) []byte { return []byte{} },
		"cut in its head": func(b []byte) []byte { return b[:12] },
		"only zeros":      func(b []byte) []byte { clear(b); return b },
		"another text":    func([]byte) []byte { return []byte(strings.Repeat("a later version's ", 2000)) },
		"a wrong head":    func(b []byte) []byte { b[3] ^= 1; return b },
		"a wrong value":   func(b []byte) []byte { b[len(b)/2] ^= 1; return b },
		"a wrong end":     func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
	} {
		t.Run(what, func(t *testing.T) {
			d := openDisk(t, t.TempDir())
			for i := range 5 {
				stores.Put(t, d, persist.Value{Key: fmt.Sprint("a:", i), Version: 1, Data: stores.Bytes(1000, uint64(i))})
			}
			path := d.path("a:3")
			bad, err := os.ReadFile(path)
			if err != nil {
				t.Fatal(err)
			}
			bad = damage(bad)
			if err := os.WriteFile(path, bad, 0o600); err != nil {
				t.Fatal(err)
			}
			for range 2 {
				checkDamagedFileIsReturned(t, d, bad)
			}
		})
	}
}

// checkDamagedFileIsReturned checks that all five keys are listed, and that reading the key a:3
// returns exactly the damaged bytes in the parameter bad.
func checkDamagedFileIsReturned(t *testing.T, d *Store, bad []byte) {
	t.Helper()
	entries, err := d.List(t.Context(), "a:")
	if err != nil || len(entries) != 5 {
		t.Fatalf("listed %v, %v", entries, err)
	}
	seen := map[string]persist.Value{}
	if err := d.Get(t.Context(), entries, func(v persist.Value) error { seen[v.Key] = v; return nil }); err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(seen["a:3"].Data, bad) || !bytes.Equal(seen["a:4"].Data, stores.Bytes(1000, 4)) {
		t.Errorf("%d values, %d bytes of the damaged one", len(seen), len(seen["a:3"].Data))
	}
	for _, e := range entries {
		if e.Version != seen[e.Key].Version { // if List and Get disagreed on the version, a node would reread the file forever
			t.Errorf("%s is listed with version %d, and has %d", e.Key, e.Version, seen[e.Key].Version)
		}
	}
}

// A file that has grown to a gigabyte does not take that much memory.
func TestOnlyTheBeginningOfAHugeFileIsRead(t *testing.T) {
	d := openDisk(t, t.TempDir())
	stores.Put(t, d, persist.Value{Key: "huge", Version: 1, Data: []byte("x")})
	if err := os.Truncate(d.path("huge"), 1<<30); err != nil {
		t.Fatal(err)
	}
	if err := d.Get(t.Context(), []persist.Entry{{Key: "huge"}}, func(v persist.Value) error {
		if len(v.Data) != maxFile+1 {
			t.Errorf("%d bytes were read", len(v.Data))
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

// A bad sector in one file must not hide all others from a node that starts.
func TestOneUnreadableFileHidesNoOther(t *testing.T) {
	d := openDisk(t, t.TempDir())
	stores.Put(t, d, persist.Value{Key: "p:a", Version: 1, Data: []byte("a")}, persist.Value{Key: "p:c", Version: 1, Data: []byte("c")})
	if err := os.Mkdir(d.path("p:b"), 0o700); err != nil { // reading a directory fails even for root
		t.Fatal(err)
	}
	entries, err := d.List(t.Context(), "p:")
	if err != nil || len(entries) != 3 {
		t.Fatalf("%v, %v", entries, err)
	}
	found := ""
	err = d.Get(t.Context(), entries, func(v persist.Value) error { found += v.Key; return nil })
	if found != "p:ap:c" || err == nil || persist.KindOf(err) != persist.Failed {
		t.Errorf("found %q, %v", found, err)
	}
}

// Put must fail if it cannot sync the file, because a power cut could lose a value that is written
// but not synced.
func TestAValueThatCannotBeSyncedIsNotStored(t *testing.T) {
	d := openDisk(t, t.TempDir())
	if err := os.Symlink("/dev/null", d.path("a")+datafile.Unfinished); err != nil { // accepts all writes, but cannot be synced
		t.Fatal(err)
	}
	if err := d.Put(t.Context(), []persist.Value{{Key: "a", Version: 1}}); err == nil {
		t.Error("it counts as stored")
	}
}

// Each error tells the operator what to do, and its kind says whether to retry.
func TestErrorsSayWhatToDo(t *testing.T) {
	d := openDisk(t, t.TempDir())
	for _, c := range []struct {
		err    error
		kind   persist.Kind
		advice string
	}{
		{context.Canceled, persist.Failed, "was not started"},
		{context.DeadlineExceeded, persist.Failed, "was not started"},
		{syscall.ENOSPC, persist.Failed, "free some space"},
		{syscall.EDQUOT, persist.Failed, "free some space"},
		{syscall.EIO, persist.Failed, "check the disk"},
		{syscall.EROFS, persist.Misconfigured, "writable"},
		{fs.ErrPermission, persist.Misconfigured, "writable"},
		{fs.ErrNotExist, persist.Misconfigured, "must be a directory"},
		{syscall.ENOTDIR, persist.Misconfigured, "must be a directory"},
	} {
		if e := d.fail("put", c.err); e.Kind != c.kind || !strings.Contains(e.Error(), c.advice) {
			t.Errorf("%v: %v (%v), want %v and %q", c.err, e, e.Kind, c.kind, c.advice)
		}
	}
	long := persist.Value{Key: strings.Repeat("k", 300), Version: 1}
	if err := d.Put(t.Context(), []persist.Value{long}); persist.KindOf(err) != persist.Rejected {
		t.Errorf("a key that is too long: %v", err)
	}
}

// A deleted directory counts as empty and causes no error, so the node can write its snapshots again.
func TestADirectoryThatWasDeletedIsEmpty(t *testing.T) {
	d := openDisk(t, filepath.Join(t.TempDir(), "data", "snapshots"))
	stores.Put(t, d, persist.Value{Key: "a", Version: 1, Data: []byte("a")})
	if err := os.RemoveAll(filepath.Dir(d.dir)); err != nil {
		t.Fatal(err)
	}
	if got := stores.Holds(t, d, ""); len(got) != 0 {
		t.Errorf("it holds %v", got)
	}
	if err := d.Delete(t.Context(), []persist.Entry{{Key: "a"}}); err != nil {
		t.Error(err)
	}
	stores.Put(t, d, persist.Value{Key: "b", Version: 1, Data: []byte("b")})
	if got := stores.Holds(t, d, ""); len(got) != 1 {
		t.Errorf("then it holds %v", got)
	}
}

func TestLookTellsWhichOfSomeKeysAreThere(t *testing.T) {
	d := openDisk(t, t.TempDir())
	for _, key := range []string{"a", "b", "cut"} {
		stores.Put(t, d, persist.Value{Key: key, Version: 7, Data: []byte("12345")})
	}
	if err := os.Truncate(d.path("cut"), 0); err != nil {
		t.Fatal(err)
	}
	want := []persist.Entry{{Key: "a", Version: 7, Size: 5}}
	if got, err := d.Look(t.Context(), []string{"a", "cut", "none"}); err != nil || !slices.Equal(got, want) {
		t.Errorf("%v, %v; want %v", got, err, want)
	}
}
