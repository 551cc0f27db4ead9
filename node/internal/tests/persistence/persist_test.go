package persistence

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
)

const asideDir = "aside" // under the data directory

// A snapshot that an operator requests contains all earlier takes, or returns an error that says
// why it does not.
func TestASnapshotOnRequest(t *testing.T) {
	began := time.Now().Truncate(time.Second)
	c := fixture.Config(t)
	c.Persist.SnapshotEvery = time.Hour
	store := fixture.NewSharedStore(t)
	c.Stores = &config.Stores{Primary: store, Shared: true}
	n := harness.StartNode(t, c)
	nodetest.Eventually(t, "rounds", n.Node.RestoredAll)
	n.Call(t, "POST", "/v1/take/per-user/alice?cost=60", "")
	if a := n.Call(t, "POST", "/-/snapshot", ""); a.StatusCode != 200 || !strings.Contains(a.Text, `"stored":true`) {
		t.Fatalf("%s %s", a.Status, a.Text)
	}
	var body api.Cluster
	if err := json.Unmarshal([]byte(n.Call(t, "GET", "/v1/cluster", "").Text), &body); err != nil || body.Store.LastSnapshot == nil || body.Store.LastSnapshot.Before(began) {
		t.Errorf("%+v, %v", body.Store, err)
	}
	if held, err := store.List(t.Context(), ""); len(held) == 0 || err != nil {
		t.Error("nothing is stored: ", err)
	}
	store.Err.Store(&persist.Error{Store: "kv", Op: "put", Kind: persist.Unknown, Err: errors.New("the disk is full")})
	n.Call(t, "POST", "/v1/take/per-user/alice?cost=1", "")
	fixture.CheckProblem(t, "a store that fails", n.Call(t, "POST", "/-/snapshot", ""), 503, "the disk is full")
	store.Err.Store(nil)
}

// Secrets appear nowhere that a user can see: not in the log of a node whose stores reject it, in
// its errors, or in its HTTP responses.
func TestSecretsStayInside(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	const token, password = "t0ken-that-nobody-may-see", "hunter2-and-more"
	t.Setenv("TEST_KV_TOKEN", token)
	server := httptest.NewServer(kv.New(kv.Config{Account: "account", Namespace: "namespace", Token: "another"}))
	defer server.Close()
	c := fixture.Config(t)
	log := &program.Output{}
	c.Logger = fixture.TextLogger(log)
	c.Persist.Backend, c.Persist.AccountID, c.Persist.NamespaceID, c.Persist.TokenEnv = config.BackendCloudflare, "account", "namespace", "TEST_KV_TOKEN"
	c.Persist.BaseURL = server.URL + kv.BasePath
	c.Persist.RedisURL = config.Secret("redis://:" + password + "@127.0.0.1:1")
	c.Persist.SnapshotEvery = time.Hour
	var seen []string
	t.Run("a node's life", func(t *testing.T) {
		n := harness.StartNode(t, c)
		nodetest.Eventually(t, "rounds", n.Node.RestoredAll)
		n.Call(t, "POST", "/v1/take/per-user/alice", "")
		a := n.Call(t, "POST", "/-/snapshot", "")
		if a.StatusCode != 503 {
			t.Errorf("a wrong token: %s %s", a.Status, a.Text)
		}
		seen = append(seen, a.Text, n.Call(t, "GET", "/v1/cluster", "").Text, n.Call(t, "GET", "/readyz", "").Text,
			fixture.Call(t, "GET", "http://"+n.MetricsAddr+"/metrics", "").Text)
	})
	seen = append(seen, log.String(), fmt.Sprintf("%v %+v %#v %s", c.Persist, c.Persist, c.Persist, c.Persist.RedisURL))
	if !strings.Contains(log.String(), "token_env") {
		t.Errorf("the log does not speak of the token:\n%s", log)
	}
	for _, text := range seen {
		for _, secret := range []string{token, password} {
			if strings.Contains(text, secret) {
				t.Errorf("%s is in\n%s", secret, text)
			}
		}
	}
}

// A damaged segment, a segment in a newer format and a segment of another cluster are each kept,
// counted and logged. Everything else is restored.
func TestASegmentOfNoUseDoesNotStopTheStart(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		store := fixture.NewSharedStore(t)
		m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
		m.Config.Stores = &config.Stores{Primary: store, Shared: true}
		m.Start()
		for i := range 200 {
			m.MustTake("hourly", fmt.Sprint("key-", i), 500)
		}
		m.Stop()
		var spoilt []persist.Value
		all, _ := store.List(t.Context(), "")
		store.Get(t.Context(), all, func(v persist.Value) error {
			switch {
			case strings.Contains(v.Key, ":07:"):
				v.Data[len(v.Data)/2] ^= 1
			case strings.Contains(v.Key, ":08:"):
				v.Data = v.Data[:len(v.Data)/2]
			case strings.Contains(v.Key, ":09:"):
				s, err := segment.Decode(v.Data)
				if err != nil {
					t.Fatal(err)
				}
				s.Cluster = "another"
				v.Data, _ = s.Bytes()
			default:
				return nil
			}
			spoilt = append(spoilt, v)
			return nil
		})
		if err := store.Put(t.Context(), spoilt); err != nil {
			t.Fatal(err)
		}
		m.Config.DataDir = nodetest.Disk(t)
		m.Start()
		aside, _ := filepath.Glob(filepath.Join(m.Config.DataDir, asideDir, "*"))
		if len(aside) != 3 || len(spoilt) != 3 {
			t.Errorf("%d spoilt, kept %v", len(spoilt), aside)
		}
		if s := m.Stats().Store.SetAside; s["damaged"] != 2 || s["cluster"] != 1 {
			t.Errorf("%v", s)
		}
		full := 0
		for i := range 200 {
			if m.Level("hourly", fmt.Sprint("key-", i)) == 1000 {
				full++
			}
		}
		if full == 0 || full > 30 {
			t.Errorf("%d of 200 buckets were not restored", full)
		}
		for _, name := range []string{":07:", ":08:", ":09:"} {
			if !strings.Contains(m.Log.String(), name) {
				t.Errorf("%s is not in the log", name)
			}
		}
		m.Stop()
	})
}

// A node without a data directory or stores works, but keeps nothing across restarts, and logs that
// once.
func TestANodeWithoutStoresKeepsNothing(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		m := harness.NewMachine(t, net, 0, "")
		m.Start()
		m.MustTake("hourly", "alice", 600)
		if err := m.Snapshot(t.Context()); err == nil || !strings.Contains(err.Error(), "--data-dir") {
			t.Errorf("a snapshot to nowhere: %v", err)
		}
		if s := m.Cluster().Store; s != (api.StoreState{}) {
			t.Errorf("%+v", s)
		}
		m.Stop()
		if strings.Count(m.Log.String(), "persistence is disabled") != 1 {
			t.Errorf("the log:\n%s", m.Log)
		}
		m.Start()
		m.ExpectLevel("nothing is known", "hourly", "alice", 1000, 0)
		m.Stop()
	})
}
