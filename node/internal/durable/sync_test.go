package durable

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

var errDisk = errors.New("input/output error")

// faultyDisk tracks what a power failure would leave of a journal. As on Linux, a failed sync drops
// the changes that it covered, and a later sync succeeds without them.
type faultyDisk struct {
	mu      sync.Mutex
	fails   func(isDir bool) bool
	content map[string][]byte
	listed  map[string]bool // whether a file's directory entry is synced; false if it was dropped
}

func always(bool) bool { return true }
func never(bool) bool  { return false }

func onFaultyDisk(t *testing.T, fails func(isDir bool) bool) (*Journal, *faultyDisk) {
	j, _ := reopen(t.TempDir())
	d := &faultyDisk{fails: fails, content: map[string][]byte{}, listed: map[string]bool{}}
	j.syncFile, j.syncDir = d.syncFile, d.syncDir
	t.Cleanup(j.Close)
	return j, d
}

func (d *faultyDisk) set(fails func(isDir bool) bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.fails = fails
}

func (d *faultyDisk) syncFile(f *os.File) error {
	time.Sleep(time.Millisecond)
	d.mu.Lock()
	defer d.mu.Unlock()
	b, err := os.ReadFile(f.Name())
	if err != nil {
		return err
	}
	name := filepath.Base(f.Name())
	added := b[len(d.content[name]):]
	if d.fails(false) {
		clear(added)
		err = errDisk
	}
	d.content[name] = append(d.content[name], added...)
	return err
}

func (d *faultyDisk) syncDir(dir string) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	files, err := os.ReadDir(dir)
	if d.fails(true) {
		err = errDisk
	}
	for _, f := range files {
		if _, known := d.listed[f.Name()]; !known {
			d.listed[f.Name()] = err == nil
		}
	}
	return err
}

// afterPowerFailure returns a directory with what has been synced.
func (d *faultyDisk) afterPowerFailure(t *testing.T) string {
	d.mu.Lock()
	defer d.mu.Unlock()
	dir := t.TempDir()
	for name, b := range d.content {
		if d.listed[name] {
			must(t, os.WriteFile(filepath.Join(dir, name), b, 0o600))
		}
	}
	return dir
}

// appendConcurrently returns the entries that were acknowledged. It also rotates the files.
func appendConcurrently(j *Journal, seed uint64) []string {
	var writers sync.WaitGroup
	acknowledged := make([][]string, 8)
	for w := range acknowledged {
		writers.Go(func() {
			random := rand.New(rand.NewPCG(seed, uint64(w)))
			for i := range 15 {
				time.Sleep(time.Duration(random.IntN(3000)) * time.Microsecond)
				if random.IntN(10) == 0 {
					j.Checkpoint()
				}
				if entry := fmt.Sprint(w, i); j.append([]byte(entry)) == nil {
					acknowledged[w] = append(acknowledged[w], entry)
				}
			}
		})
	}
	writers.Wait()
	return slices.Concat(acknowledged...)
}

func TestNothingIsAcknowledgedUntilSyncsWorkAgain(t *testing.T) {
	for name, fails := range map[string]func(bool) bool{
		"all": always, "files": func(isDir bool) bool { return !isDir }, "directory": func(isDir bool) bool { return isDir },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				j, disk := onFaultyDisk(t, fails)
				if got := appendConcurrently(j, 1); len(got) > 0 {
					t.Errorf("%d entries were acknowledged", len(got))
				}
				for range 20 {
					time.Sleep(probeEvery)
					if j.Err() == nil {
						t.Fatal("the journal reports no failure")
					}
				}
				if files, _ := os.ReadDir(j.dir); len(files) > 10 {
					t.Errorf("retries have left %d files", len(files))
				}
				disk.set(never)
				must(t, j.append([]byte("the first write after the repair")))
				must(t, j.Err())
			})
		})
	}
}

func TestAcknowledgedEntriesSurviveIntermittentSyncFailures(t *testing.T) {
	seeds.SkipSlow(t)
	for seed := range uint64(10) {
		synctest.Test(t, func(t *testing.T) {
			random := rand.New(rand.NewPCG(seed, 0))
			j, disk := onFaultyDisk(t, func(bool) bool { return random.IntN(5) == 0 })
			acknowledged := appendConcurrently(j, seed)
			if len(acknowledged) == 0 {
				t.Fatalf("seed %d: nothing was acknowledged", seed)
			}
			_, kept := reopen(disk.afterPowerFailure(t))
			for _, entry := range acknowledged {
				if !slices.Contains(kept, entry) {
					t.Fatalf("seed %d: entry %q was acknowledged and lost", seed, entry)
				}
			}
		})
	}
}

func TestAnIdleJournalRewritesWhatAFailedSyncDropped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		j, disk := onFaultyDisk(t, always)
		must(t, j.startWrite([]byte("confirmed before its sync")).Wait(t.Context()))
		time.Sleep(2 * syncAfter)
		if err := j.startWrite([]byte("rejected")).Wait(t.Context()); !errors.Is(err, errDisk) {
			t.Errorf("a write after the failed sync: %v", err)
		}
		disk.set(never)
		_ = j.Err()
		time.Sleep(probeEvery)
		must(t, j.Err())
		wantEntries(t, disk.afterPowerFailure(t), "confirmed before its sync")
		j.Checkpoint()()
		wantEntries(t, j.dir)
	})
}
