package exports

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/storage"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
)

// damage corrupts the largest snapshot file with customers of a stopped node.
func damage(o *harness.Operator) {
	o.T.Helper()
	var path string
	var largest []byte
	err := filepath.WalkDir(o.Config.DataFile(storage.SnapshotDir), func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		data, err := os.ReadFile(name)
		if bytes.Contains(data, []byte("customer-")) && len(data) > len(largest) {
			path, largest = name, data
		}
		return err
	})
	if err != nil || path == "" {
		o.T.Fatalf("no file to damage: %v", err)
	}
	copy(largest[len(largest)/2:], "bad bytes")
	if err := os.WriteFile(path, largest, 0o600); err != nil {
		o.T.Fatal(err)
	}
}

// storeLink is one node's connection to a shared store.
type storeLink struct {
	persist.Store
	isDown atomic.Bool
}

var errDown = &persist.Error{Store: "kv", Op: "call", Err: errors.New("connection refused")}

func (s *storeLink) Close() error { return nil }

func (s *storeLink) List(ctx context.Context, prefix string) ([]persist.Entry, error) {
	if s.isDown.Load() {
		return nil, errDown
	}
	return s.Store.List(ctx, prefix)
}

func (s *storeLink) Put(ctx context.Context, values []persist.Value) error {
	if s.isDown.Load() {
		return errDown
	}
	return s.Store.Put(ctx, values)
}

// share restarts the nodes with a shared store, and returns their links to it.
func (c *cluster) share() (links []*storeLink) {
	c.stop(c.nodes...)
	shared := fixture.NewSharedStore(c.t)
	c.configure(func(cfg *config.Config) {
		own, err := disk.Open("disk", cfg.DataFile(storage.SnapshotDir))
		if err != nil {
			c.t.Fatal(err)
		}
		links = append(links, &storeLink{Store: shared})
		cfg.Stores = &config.Stores{Primary: links[len(links)-1], Shared: true, Disk: keptOpen{own}}
	})
	c.start(c.nodes...)
	return links
}

// keptOpen is a store that outlives a node.
type keptOpen struct{ persist.Store }

func (keptOpen) Close() error { return nil }

// restartDamaged saves usage, and damages a file of the first node while all are stopped.
func (c *cluster) restartDamaged(again ...*harness.Operator) {
	c.take(c.nodes[0], 200)
	time.Sleep(time.Second)
	c.stop(c.nodes...)
	damage(c.nodes[0])
	c.start(again...)
}

func TestADamagedFileStopsExportsUntilAnOperatorAcceptsTheLoss(t *testing.T) {
	play(t, 1, ordinary, func(c *cluster) {
		o := c.nodes[0]
		c.restartDamaged(o)
		for range 2 {
			wantRefused(o, "damaged or missing on edge-0")
			wantNoBackup(o, "damaged")
			o.Want("GET /v1/cluster", "data_incomplete.*--accept-loss")
			o.OK("POST /-/snapshot")
			c.stop(o)
			c.start(o)
		}
		c.used = exported(o, "&partial=true")
		o.OK("POST /-/snapshot?accept_loss=true")
		c.wantWhole(o)
		c.crash(o)
		c.start(o)
		c.wantWhole(o)
	})
}

func TestAPeerReplacesADamagedFile(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		c.restartDamaged(c.nodes...)
		c.stop(c.nodes[1:]...)
		c.wantWhole(c.nodes[0])
	})
}

func TestANewMemberInheritsALoss(t *testing.T) {
	play(t, 1, ordinary, func(c *cluster) {
		old := c.nodes[0]
		c.restartDamaged(old)
		copier := c.add()
		c.start(copier)
		c.stop(copier)
		c.start(copier)
		wantRefused(old, "damaged")
		c.stop(old)
		wantRefused(copier, "damaged")
	})
}

func TestAStoreReplacesADamagedFile(t *testing.T) {
	play(t, 1, ordinary, func(c *cluster) {
		o, link := c.nodes[0], c.share()[0]
		c.restartDamaged()
		link.isDown.Store(true)
		c.start(o)
		wantRefused(o, "damaged")
		link.isDown.Store(false)
		time.Sleep(2 * time.Minute)
		c.wantWhole(o)
		c.stop(o)
		c.start(o)
		c.wantWhole(o)
	})
}

func TestADiskDoesNotStandInForAnUnreadStore(t *testing.T) {
	play(t, 3, ordinary, func(c *cluster) {
		links := c.share()
		c.take(c.nodes[0], 10)
		c.stop(c.nodes...)
		for _, link := range links {
			link.isDown.Store(true)
		}
		c.start(c.nodes...)
		wantRefused(c.nodes[0], "has not read the snapshots in Cloudflare KV")
		wantNoBackup(c.nodes[0], "Cloudflare KV")
		links[1].isDown.Store(false)
		time.Sleep(2 * time.Minute)
		c.wantWhole(c.nodes...)
	})
}
