package release_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
)

// sharedStores is a Redis server, which is either a cluster's only shared store or the fallback of
// the KV stand-in.
type sharedStores struct {
	t      *testing.T
	redis  *redis.Server
	kv     *kv.Server // nil: none
	config string     // the cluster's name, and the section persist
}

func startStores(t *testing.T, withKV bool) *sharedStores {
	s := &sharedStores{t: t, redis: redis.Start(t, redis.Options{})}
	backend := "backend: none"
	if withKV {
		s.kv = kv.New(kv.Config{})
		server := httptest.NewServer(s.kv)
		t.Cleanup(func() { s.kv.Close(); server.CloseClientConnections(); server.Close() })
		backend = fmt.Sprintf("backend: cloudflare, account_id: account, namespace_id: namespace, token_env: KV_TOKEN, base_url: %q", server.URL+kv.BasePath)
	}
	s.config = fmt.Sprintf("cluster: openclaw\npersist: {snapshot_every: 10s, kv: {%s}, redis: {url: %q}}\n", backend, s.redis.URL())
	return s
}

// refillKVCalls gives a node a full budget of KV calls, so that its start does not wait for them.
func refillKVCalls(t *testing.T, dir string) {
	if err := kv.Rested(dir); err != nil {
		t.Fatal(err)
	}
}

func snapshotAll(nodes []*process.Node) {
	for _, n := range nodes {
		n.Eventually(2*patience, "takes a snapshot", n.Snapshot)
	}
}

// fill makes the nodes save their latest changes in each store. Behind KV, Redis gets them only
// during an outage.
func (s *sharedStores) fill(nodes []*process.Node) {
	if s.kv != nil {
		s.kv.Fault(kv.Fault{Op: "put", Kind: kv.Failure})
		snapshotAll(nodes)
		s.kv.Heal()
		for _, n := range nodes {
			n.Eventually(2*patience, "catches up with KV", func() bool { return n.Metric(`openclaw_store_pending_segments{store="redis"}`) == 0 })
		}
	}
	snapshotAll(nodes)
}

// holders returns the files, and the values in KV and Redis, that contain a name.
func (s *sharedStores) holders(nodes []*process.Node, name string) (places []string) {
	for place, content := range s.contents(nodes) {
		if decoded, err := segment.Decode(content); err == nil {
			content = decoded.Payload
		}
		if bytes.Contains(content, []byte(name)) {
			places = append(places, place)
		}
	}
	slices.Sort(places)
	return places
}

// contents returns everything that the cluster has stored, by store and key.
func (s *sharedStores) contents(nodes []*process.Node) map[string][]byte {
	all := map[string][]byte{}
	for _, n := range nodes {
		s.must(filepath.WalkDir(n.Dir, func(path string, file fs.DirEntry, err error) error {
			if err == nil && !file.IsDir() {
				all["disk "+n.Node+strings.TrimPrefix(path, n.Dir)], err = os.ReadFile(path)
			}
			if errors.Is(err, fs.ErrNotExist) { // the node has just deleted it
				return nil
			}
			return err
		}))
	}
	if s.kv != nil {
		for key, pair := range s.kv.Dump() {
			value, err := base64.StdEncoding.DecodeString(string(pair.Value))
			s.must(err)
			all["KV "+key] = value
		}
	}
	const dump = `local all = {}
		for _, key in ipairs(redis.call('KEYS', '*')) do
			local isHash = redis.call('TYPE', key).ok == 'hash'
			for i, value in ipairs(isHash and redis.call('HVALS', key) or {redis.call('GET', key)}) do
				table.insert(all, {key .. ' ' .. i, value})
			end
		end
		return all`
	pairs, err := s.redis.Ask("EVAL", dump, 0)
	s.must(err)
	for _, element := range pairs.([]any) {
		pair := element.([]any)
		all["Redis "+pair[0].(string)] = []byte(pair[1].(string))
	}
	return all
}

// expectName checks that the search finds a name in each store, in segments with each of these
// prefixes. So its later absence proves an erasure.
func (s *sharedStores) expectName(nodes []*process.Node, name string, segments ...string) {
	s.t.Helper()
	places := s.holders(nodes, name)
	stores := []string{"disk ", "Redis "}
	if s.kv != nil {
		stores = append(stores, "KV ")
	}
	for _, store := range stores {
		for _, kind := range segments {
			matches := func(place string) bool {
				return strings.HasPrefix(place, store) && strings.Contains(strings.ReplaceAll(place, "%3A", ":"), kind)
			}
			if !slices.ContainsFunc(places, matches) {
				s.t.Fatalf("the search does not find the name in %s%s, but only in %q", store, kind, places)
			}
		}
	}
}

// awaitErasure fails the test unless a name leaves all files and stores. Nodes delete a value from
// KV about two minutes after they have replaced it.
func (s *sharedStores) awaitErasure(nodes []*process.Node, name string) {
	s.t.Helper()
	snapshotAll(nodes)
	for deadline := time.Now().Add(4 * patience); time.Now().Before(deadline); time.Sleep(time.Second) {
		if len(s.holders(nodes, name)) == 0 {
			return
		}
	}
	s.t.Errorf("the name is still in %q", s.holders(nodes, name))
}

func (s *sharedStores) must(err error) {
	s.t.Helper()
	if err != nil {
		s.t.Fatal(err)
	}
}
