package process_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// holders returns the files, and the current values of KV and Redis, that contain a name.
func (b *billing) holders(name string) (places []string) {
	look := func(place string, content []byte) {
		if bytes.Contains(content, []byte(name)) {
			places = append(places, place)
		}
	}
	for _, n := range b.nodes {
		err := filepath.WalkDir(n.Dir, func(path string, file fs.DirEntry, err error) error {
			if err == nil && !file.IsDir() {
				var content []byte
				content, err = os.ReadFile(path)
				look(path, content)
			}
			if errors.Is(err, fs.ErrNotExist) {
				return nil
			}
			return err
		})
		if err != nil {
			b.t.Fatal(err)
		}
	}
	if b.kv != nil {
		for key, pair := range b.kv.Dump() {
			value, err := base64.StdEncoding.DecodeString(string(pair.Value))
			if err != nil {
				b.t.Fatalf("KV %s: %v", key, err)
			}
			look("KV "+key, value)
		}
	}
	if b.redis != nil {
		const search = `local found = {}
			for _, key in ipairs(redis.call('KEYS', '*')) do
				local isHash = redis.call('TYPE', key).ok == 'hash'
				local value = isHash and table.concat(redis.call('HGETALL', key)) or redis.call('GET', key)
				if string.find(value, ARGV[1], 1, true) then table.insert(found, key) end
			end
			return found`
		keys, err := b.redis.Ask("EVAL", search, 0, name)
		if err != nil {
			b.t.Fatal(err)
		}
		for _, key := range keys.([]any) {
			places = append(places, "Redis "+key.(string))
		}
	}
	return places
}

func (b *billing) snapshotAll() {
	for _, n := range b.nodes {
		n.Eventually(soon, "takes a snapshot", n.Snapshot)
	}
}

// Before the erasure, the name is in the snapshots of earlier runs, in those of nodes that no
// longer own its segments, and in the journals.
func TestErasedNameLeavesAllStores(t *testing.T) {
	t.Parallel()
	const name = "forget-this-customer"
	var orgs []string // enough to have segments on every node
	for i := range 12 {
		orgs = append(orgs, fmt.Sprint(name, i))
	}
	for title, o := range map[string]billingOptions{
		"disks":        {nodes: 3},
		"Redis":        {nodes: 3, redis: true},
		"KV and Redis": {nodes: 3, kv: true, redis: true},
	} {
		if o.kv && !seeds.Long() {
			continue // this case waits for minutes, until KV shows new values everywhere
		}
		t.Run(title, func(t *testing.T) {
			t.Parallel()
			o.snapshotEvery = 10 * time.Second
			b := newBilling(t, o)
			forAll := func(method, path string) {
				var writes sync.WaitGroup
				for _, org := range orgs {
					writes.Go(func() { b.write(method, fmt.Sprintf(path, org), "") })
				}
				writes.Wait()
			}
			forAll("POST", "/v1/take/quota/%s")
			for _, org := range orgs {
				b.setUp(org)
			}
			b.setUp("other")
			b.hasAll("before the erasure", orgs)
			b.snapshotAll()
			for _, n := range b.nodes[1:] {
				n.Stop()
			}
			b.nodes[0].Eventually(soon, "takes a snapshot of all segments", b.nodes[0].Snapshot)
			b.restart(b.nodes[1:]...)
			whole(b.nodes)
			forAll("PUT", "/-/plans/org=%s?blocked=leaves")
			b.wantStored(name, o)

			forAll("POST", "/-/erase/org=%s")
			b.snapshotAll()
			began := time.Now()
			for o.kv && len(b.holders(name)) > 0 && time.Since(began) < 4*time.Minute {
				time.Sleep(time.Second)
			}
			t.Logf("waited %v after the snapshot", time.Since(began).Round(time.Second))
			if places := b.holders(name); len(places) > 0 {
				t.Errorf("the name is still in %q", places)
			}
			b.hasAll("after the erasure", []string{"other"})
		})
	}
}

// wantStored checks that holders finds a name in each store that the cluster uses, so that its
// later absence proves the erasure.
func (b *billing) wantStored(name string, o billingOptions) {
	before := strings.Join(b.holders(name), "\n")
	for place, used := range map[string]bool{"snapshots": true, "KV ": o.kv, "Redis ": o.redis && !o.kv} {
		if used && !strings.Contains(before, place) {
			b.t.Fatalf("before the erasure, the search does not find the name in %s", place)
		}
	}
}
