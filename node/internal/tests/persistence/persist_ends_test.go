package persistence

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

const lifetimeKeys = 200

// The usage of a lifetime quota survives any period without a running node, in every store. The
// first release wrote KV keys that expire after 30 days, so a node that reads such keys writes them
// again without an expiry.
func TestALifetimeQuotaCountsAfterAYearWithoutNodes(t *testing.T) {
	seeds.SkipSlow(t)
	t.Run("on the disk", func(t *testing.T) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
			useLifetime(m)
			time.Sleep(366 * 24 * time.Hour)
			countLifetime(m)
		})
	})
	t.Run("in KV, by the first release", func(t *testing.T) {
		harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
			server := kv.New(kv.Config{Lag: kvShows})
			m := newLagging(t, net, 0, server)
			inKV(&m.Config, server.RoundTripper())
			useLifetime(m.Machine)
			endLater(t, server)
			m.Config.DataDir = nodetest.Disk(t)
			m.Start() // this start stands for the upgrade
			time.Sleep(10 * time.Minute)
			m.Stop()
			time.Sleep(366 * 24 * time.Hour)
			m.Config.DataDir = nodetest.Disk(t)
			countLifetime(m.Machine)
		})
	})
}

func useLifetime(m *harness.Machine) {
	m.Config.Limits = append(m.Config.Limits, crdt.Definition{Name: "trial", Capacity: 10 * crdt.Token, Window: crdt.Lifetime, MaxBuckets: 1000})
	m.Config.Persist.SnapshotEvery = config.Default().Persist.SnapshotEvery
	m.Start()
	for i := range lifetimeKeys {
		m.MustTake("trial", fmt.Sprint("key-", i), 7)
	}
	m.Stop()
}

func countLifetime(m *harness.Machine) {
	m.T.Helper()
	m.Start()
	counted := 0
	for i := range lifetimeKeys {
		if m.Level("trial", fmt.Sprint("key-", i)) == 3 {
			counted++
		}
	}
	if counted != lifetimeKeys {
		m.T.Errorf("%d of %d are counted", counted, lifetimeKeys)
	}
	m.Stop()
}

// endLater sets every key in KV to expire in 30 days, as the first release did.
func endLater(t *testing.T, server *kv.Server) {
	t.Helper()
	var pairs []map[string]any
	for key, p := range server.Dump() {
		pairs = append(pairs, map[string]any{"key": key, "value": string(p.Value), "metadata": p.Metadata, "expiration_ttl": 30 * 24 * 3600})
	}
	body, err := json.Marshal(pairs)
	if err != nil {
		t.Fatal(err)
	}
	put, _ := http.NewRequest(http.MethodPut, "http://kv"+kv.BasePath+"/accounts/account/storage/kv/namespaces/namespace/bulk", bytes.NewReader(body))
	put.Header.Set("Authorization", "Bearer token")
	answer, err := server.RoundTripper().RoundTrip(put)
	if err != nil || answer.StatusCode != http.StatusOK {
		t.Fatal(answer, err)
	}
	for key, p := range server.Dump() {
		if p.Expires.IsZero() {
			t.Fatalf("%s has no end", key)
		}
	}
}
