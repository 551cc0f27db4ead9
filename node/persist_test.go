package node

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/program"
)

// An operator's snapshot stores what was taken before it was asked for, or says why not.
func TestASnapshotOnRequest(t *testing.T) {
	c := testConfig(t)
	c.Persist.SnapshotEvery = time.Hour
	store := newSharedStore(t)
	c.Stores = &config.Stores{Primary: store, Shared: true}
	n := startNode(t, c)
	eventually(t, "rounds", func() bool { return n.keeper.Load().rounds.Load() })
	n.call(t, "POST", "/v1/take/per-user/alice?cost=60", "")
	if a := n.call(t, "POST", "/-/snapshot", ""); a.StatusCode != 200 || !strings.Contains(a.body, `"stored":true`) {
		t.Fatalf("%s %s", a.Status, a.body)
	}
	var body api.Cluster
	if err := json.Unmarshal([]byte(n.call(t, "GET", "/v1/cluster", "").body), &body); err != nil || body.Store.LastSnapshot == nil || time.Since(*body.Store.LastSnapshot) > time.Minute {
		t.Errorf("%+v, %v", body.Store, err)
	}
	if held, err := store.List(t.Context(), ""); len(held) == 0 || err != nil {
		t.Error("nothing is stored: ", err)
	}
	store.err.Store(&persist.Error{Store: "kv", Op: "put", Kind: persist.Unknown, Err: errors.New("the disk is full")})
	n.call(t, "POST", "/v1/take/per-user/alice?cost=1", "")
	checkProblem(t, "a store that fails", n.call(t, "POST", "/-/snapshot", ""), 503, "the disk is full")
	store.err.Store(nil)
}

// Nothing that a user sees holds a secret: not the log of a node whose stores refuse it, not
// its errors, not its pages.
func TestSecretsStayInside(t *testing.T) {
	const token, password = "t0ken-that-nobody-may-see", "hunter2-and-more"
	t.Setenv("TEST_KV_TOKEN", token)
	server := httptest.NewServer(kv.New(kv.Config{Account: "account", Namespace: "namespace", Token: "another"}))
	defer server.Close()
	c := testConfig(t)
	log := &program.Output{}
	c.Logger = textLogger(log)
	c.Persist.Backend, c.Persist.AccountID, c.Persist.NamespaceID, c.Persist.TokenEnv = config.BackendCloudflare, "account", "namespace", "TEST_KV_TOKEN"
	c.Persist.BaseURL = server.URL + kv.BasePath
	c.Persist.RedisURL = config.Secret("redis://:" + password + "@127.0.0.1:1")
	c.Persist.SnapshotEvery = time.Hour
	var seen []string
	t.Run("a node's life", func(t *testing.T) {
		n := startNode(t, c)
		eventually(t, "rounds", func() bool { return n.keeper.Load().rounds.Load() })
		n.call(t, "POST", "/v1/take/per-user/alice", "")
		a := n.call(t, "POST", "/-/snapshot", "")
		if a.StatusCode != 503 {
			t.Errorf("a wrong token: %s %s", a.Status, a.body)
		}
		seen = append(seen, a.body, n.call(t, "GET", "/v1/cluster", "").body, n.call(t, "GET", "/readyz", "").body,
			call(t, "GET", "http://"+n.metrics+"/metrics", "").body)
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

// What cannot be used is kept once, under a name that leads nowhere else, and not without end.
func TestWhatIsSetAsideIsKeptOnceAndBounded(t *testing.T) {
	c := testConfig(t)
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	dir := filepath.Join(c.DataDir, asideDir)
	files := func() []string {
		all, _ := filepath.Glob(filepath.Join(dir, "*"))
		return all
	}
	why := errors.New("damaged")
	for range 3 {
		n.keepAside("rating_bucket:07:edge-1:00ff", []byte("garbage"), why)
	}
	n.keepAside("../../../etc/passwd", []byte("garbage"), why)
	if all := files(); len(all) != 2 || !strings.Contains(strings.Join(all, " "), "rating_bucket_07_edge-1_00ff-") {
		t.Errorf("%v", all)
	}
	for i := range 100 {
		n.keepAside("key", fmt.Append(nil, i), why)
	}
	if all := files(); len(all) != maxAside {
		t.Errorf("%d files are kept", len(all))
	}
	os.RemoveAll(dir)
	for i := range 10 {
		n.keepAside("key", append(make([]byte, 10<<20), byte(i)), why)
	}
	if all := files(); len(all) != 6 {
		t.Errorf("%d files of 10 MiB are kept", len(all))
	}
}

// A damaged segment, one of a newer format and one of another cluster: kept, counted, named
// in the log; all else is restored.
func TestASegmentOfNoUseDoesNotStopTheStart(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		store := newSharedStore(t)
		m := newLife(t, net, 0, nodetest.Disk(t))
		m.cfg.Stores = &config.Stores{Primary: store, Shared: true}
		m.start()
		for i := range 200 {
			m.take("hourly", fmt.Sprint("key-", i), 500)
		}
		m.stop()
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
		m.cfg.DataDir = nodetest.Disk(t)
		m.start()
		aside, _ := filepath.Glob(filepath.Join(m.cfg.DataDir, asideDir, "*"))
		if len(aside) != 3 || len(spoilt) != 3 {
			t.Errorf("%d spoilt, kept %v", len(spoilt), aside)
		}
		if s := m.Stats().Store.SetAside; s["damaged"] != 2 || s["cluster"] != 1 {
			t.Errorf("%v", s)
		}
		full := 0
		for i := range 200 {
			if m.level("hourly", fmt.Sprint("key-", i)) == 1000 {
				full++
			}
		}
		if full == 0 || full > 30 {
			t.Errorf("%d of 200 buckets were not restored", full)
		}
		for _, name := range []string{":07:", ":08:", ":09:"} {
			if !strings.Contains(m.log.String(), name) {
				t.Errorf("%s is not in the log", name)
			}
		}
		m.stop()
	})
}

// A data directory that cannot be written to ends the start with what to do about it.
func TestAnUnwritableDataDirectoryEndsTheStart(t *testing.T) {
	c := testConfig(t)
	path := filepath.Join(c.DataDir, snapshotDir)
	if err := os.WriteFile(path, nil, 0o600); err != nil { // in a file nobody can make files, not even root
		t.Fatal(err)
	}
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), path) || !strings.Contains(err.Error(), "--data-dir") {
		t.Errorf("%v", err)
	}
}

// Without a data directory and without stores a node runs as it did, and says so once.
func TestANodeWithoutStoresKeepsNothing(t *testing.T) {
	bubble(t, func(t *testing.T, net *memnet.Network) {
		m := newLife(t, net, 0, "")
		m.start()
		m.take("hourly", "alice", 600)
		if err := m.Snapshot(t.Context()); err == nil || !strings.Contains(err.Error(), "--data-dir") {
			t.Errorf("a snapshot to nowhere: %v", err)
		}
		if s := m.Cluster().Store; s != (api.StoreState{}) {
			t.Errorf("%+v", s)
		}
		m.stop()
		if strings.Count(m.log.String(), "persistence is disabled") != 1 {
			t.Errorf("the log:\n%s", m.log)
		}
		m.start()
		m.expect("nothing is known", "hourly", "alice", 1000, 0)
		m.stop()
	})
}
