package durable

import (
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
)

// reopen opens the journal in dir as a restart does, and returns its entries.
func reopen(dir string) (j *Journal, entries []string) {
	j = NewJournal(dir, slog.New(slog.DiscardHandler))
	j.open(func(b []byte) { entries = append(entries, string(b)) })
	return j, entries
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEntries(t *testing.T, dir string, want ...string) {
	t.Helper()
	if _, got := reopen(dir); !slices.Equal(got, want) {
		t.Errorf("the journal has %q, want %q", got, want)
	}
}

func TestConcurrentAppendsAreAllKept(t *testing.T) {
	dir := t.TempDir()
	j, _ := reopen(dir)
	var writers sync.WaitGroup
	for i := range 200 {
		writers.Go(func() {
			if err := j.append(fmt.Append(nil, i)); err != nil {
				t.Error(err)
			}
		})
	}
	writers.Wait()
	_, got := reopen(dir)
	slices.Sort(got)
	if len(got) != 200 || len(slices.Compact(got)) != 200 {
		t.Errorf("the journal has %q", got)
	}
}

func TestTornTailLosesOnlyTheLastEntry(t *testing.T) {
	whole := appendRecord(appendRecord([]byte(fileMagic), []byte("first")), []byte("second"))
	for size := range whole {
		dir := t.TempDir()
		must(t, os.WriteFile(filepath.Join(dir, "00000000"), whole[:size], 0o600))
		j, _ := reopen(dir)
		must(t, j.append([]byte("later")))
		if size < len(whole)-recordHeader-len("second") {
			wantEntries(t, dir, "later")
		} else {
			wantEntries(t, dir, "first", "later")
		}
	}
}

func TestDamagedEntryIsSkipped(t *testing.T) {
	dir, b := t.TempDir(), appendRecord(appendRecord([]byte(fileMagic), []byte("first")), []byte("second"))
	b[len(fileMagic)+recordHeader] ^= 1
	must(t, os.WriteFile(filepath.Join(dir, "00000000"), b, 0o600))
	wantEntries(t, dir, "second")
}

func TestTruncationKeepsLaterEntriesAndNewerFormats(t *testing.T) {
	dir := t.TempDir()
	newer := filepath.Join(dir, "00000000")
	must(t, os.WriteFile(newer, []byte("OCJ2..."), 0o600))
	j, _ := reopen(dir)
	must(t, j.append([]byte("earlier run")))
	j, _ = reopen(dir)
	must(t, j.append([]byte("before a failed snapshot")))
	j.Checkpoint()
	must(t, j.append([]byte("before")))
	truncate := j.Checkpoint()
	must(t, j.append([]byte("during")))
	truncate()
	wantEntries(t, dir, "during")
	_, err := os.Stat(newer)
	must(t, err)
}

func TestDeletedDirectoryIsCreatedAgain(t *testing.T) {
	data := t.TempDir()
	dir := filepath.Join(data, "journal")
	j, _ := reopen(dir)
	must(t, j.append([]byte("deleted")))
	must(t, os.RemoveAll(data))
	must(t, j.append([]byte("kept")))
	wantEntries(t, dir, "kept")
}

func TestFullJournalAsksForSnapshotAndRejectsAppends(t *testing.T) {
	j, _ := reopen(t.TempDir())
	j.limit = 100
	must(t, j.append(make([]byte, 60)))
	if err := j.append(make([]byte, 60)); !errors.Is(err, errFull) || len(j.Large()) != 1 {
		t.Fatalf("error %v, %d requests for a snapshot", err, len(j.Large()))
	}
	j.Checkpoint()()
	must(t, j.append(make([]byte, 60)))
}

func TestForeignFilesAreLeftAlone(t *testing.T) {
	dir := t.TempDir()
	foreign := map[string]string{"notes": "kept", "5": "kept", "20261230": "kept", "20261231": "", "00000000": "kept", "00000002": "kept"}
	for name, content := range foreign {
		must(t, os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600))
	}
	j, _ := reopen(dir)
	must(t, j.append([]byte("first")))
	j.Checkpoint()
	must(t, j.append([]byte("second")))
	if j.current != 3 {
		t.Errorf("the journal is in file %d, want 3", j.current)
	}
	j, entries := reopen(dir)
	if !slices.Equal(entries, []string{"first", "second"}) {
		t.Errorf("the journal has %q", entries)
	}
	j.Checkpoint()()
	for name, content := range foreign {
		if got, err := os.ReadFile(filepath.Join(dir, name)); err != nil || string(got) != content {
			t.Errorf("%s: %q, %v", name, got, err)
		}
	}
	if all, _ := os.ReadDir(dir); len(all) != len(foreign) {
		t.Errorf("the directory holds %v", all)
	}
}

func TestTheCopyAfterAFailedSyncSkipsAForeignFile(t *testing.T) {
	j, _ := reopen(t.TempDir())
	must(t, os.WriteFile(j.path(1), []byte("kept"), 0o600))
	must(t, j.flush(appendRecord(nil, []byte("entry"))))
	j.unsynced.dropped = true
	must(t, j.syncFiles())
	if got, _ := os.ReadFile(j.path(1)); string(got) != "kept" {
		t.Errorf("the file contains %q", got)
	}
}
