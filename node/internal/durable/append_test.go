//go:build unix

package durable

import (
	"context"
	"errors"
	"io"
	"os"
	"slices"
	"syscall"
	"testing"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestAWrittenEntrySurvivesWithoutASync(t *testing.T) {
	dir := t.TempDir()
	j, _ := reopen(dir)
	defer j.Close()
	must(t, j.startWrite([]byte("written")).Wait(t.Context()))
	if _, entries := reopen(dir); !slices.Equal(entries, []string{"written"}) {
		t.Errorf("entries %q", entries)
	}
}

// Opening a FIFO blocks until it has a reader, like a file on a disk that hangs.
func TestAHungDiskFailsWritesAtOnceUntilItResponds(t *testing.T) {
	seeds.SkipSlow(t)
	j, _ := reopen(t.TempDir())
	defer j.Close()
	path := j.path(0)
	must(t, syscall.Mkfifo(path, 0o600))
	j.sizes[0] = 0 // so that the journal takes the FIFO for a file that it has created
	j.startWrite([]byte("stuck"))
	nodetest.Eventually(t, "the journal reports the disk", func() bool { return errors.Is(j.Err(), errHung) })
	if err := j.startWrite([]byte("rejected")).Wait(context.Background()); !errors.Is(err, errHung) {
		t.Errorf("a write to a hung disk: %v", err)
	}

	reader, err := os.Open(path)
	must(t, err)
	defer reader.Close()
	_, err = io.ReadFull(reader, make([]byte, len(fileMagic)))
	must(t, errors.Join(err, os.Remove(path)))
	nodetest.Eventually(t, "the journal works again", func() bool { return j.Err() == nil })
	_ = j.startSync().Wait(t.Context()) // a FIFO cannot be synced
	must(t, j.append([]byte("kept")))
}
