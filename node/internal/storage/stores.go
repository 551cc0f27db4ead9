package storage

import (
	"errors"
	"os"
	"syscall"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/cloudflare"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/persist/redis"
)

// Names under the data directory.
const (
	SnapshotDir = "snapshots"
	callsFile   = "kv-calls" // see the call budget in persist/cloudflare
)

// openStores opens the configured stores. After an error, the caller must close those that it returns.
func (s *Service) openStores() (stores config.Stores, err error) {
	c := &s.cfg.Settings.Persist
	if s.cfg.Settings.Stores != nil {
		return *s.cfg.Settings.Stores, nil
	}
	if c.RedisURL != "" {
		cfg, err := c.RedisConfig()
		if err != nil {
			return stores, err
		}
		r, err := redis.New(cfg)
		if err != nil {
			return stores, err
		}
		stores.Fallback = r
	}
	switch c.Backend {
	case config.BackendCloudflare:
		cf, err := cloudflare.New(cloudflare.Config{
			AccountID: c.AccountID, NamespaceID: c.NamespaceID, Token: c.APIToken(), BaseURL: c.BaseURL,
			Members:   func() int { return len(s.cfg.Refill.State.Load().Expected(s.cfg.Gossip.View())) },
			CallsFile: s.cfg.Settings.DataFile(callsFile), HTTPClient: s.cfg.Settings.KVClient,
		})
		if err != nil {
			return stores, err
		}
		stores.Primary, stores.Shared = cf, true
	case config.BackendLocal:
		stores.Primary, err = s.openDisk("kv")
	}
	if err != nil {
		return stores, err
	}
	if stores.Primary == nil && stores.Fallback != nil {
		stores.Primary, stores.Fallback = stores.Fallback, nil
		stores.Shared = true
	}
	if stores.Shared {
		stores.Disk, err = s.openDisk("disk")
	}
	return stores, err
}

// openDisk opens the store under the data directory. It returns nil if there is no such directory,
// or if the disk is unavailable.
func (s *Service) openDisk(name string) (persist.Store, error) {
	dir := s.cfg.Settings.DataFile(SnapshotDir)
	if dir == "" {
		return nil, nil
	}
	old := s.cfg.Settings.DataFile("snapshot.db")
	if _, err := os.Stat(old); err == nil {
		s.cfg.Logger.Warn("ignoring a snapshot file in an obsolete format; you can delete it", "file", old)
	}
	d, err := disk.Open(name, dir)
	if IsDiskUnavailable(err) {
		s.cfg.Logger.Error("cannot store snapshots on disk; after a restart, this node can recover state only from peers and other stores; repair the disk, then restart", "err", err)
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return d, nil
}

func closeStores(stores config.Stores) {
	for _, store := range []persist.Store{stores.Primary, stores.Fallback, stores.Disk} {
		if store != nil {
			store.Close() // no call is in progress, and acknowledged writes are already durable
		}
	}
}

// IsDiskUnavailable reports whether err means that a disk is full or read-only. A node then still
// starts, and serves from memory. Errors that an operator must correct, such as wrong permissions
// or a wrong path, prevent the start.
func IsDiskUnavailable(err error) bool {
	return errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || errors.Is(err, syscall.EROFS)
}
