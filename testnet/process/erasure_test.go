package process_test

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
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
			look("KV "+key, pair.Value)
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

// The name is in snapshots of earlier runs, in those of nodes that own its segments no more, and in the journals.
func TestErasedNameLeavesAllStores(t *testing.T) {
	t.Parallel()
	const name = "forget-this-customer"
	for title, o := range map[string]billingOptions{
		"disks":        {nodes: 3},
		"Redis":        {nodes: 3, redis: true},
		"KV and Redis": {nodes: 3, kv: true, redis: true},
	} {
		t.Run(title, func(t *testing.T) {
			if o.kv && !seeds.Long() {
				t.Skip("waits until KV shows new values everywhere: set OPENCLAW_LONG")
			}
			t.Parallel()
			o.snapshotEvery = 10 * time.Second
			b := newBilling(t, o)
			b.write("POST", "/v1/take/quota/"+name, "")
			b.setUp(name)
			b.setUp("other")
			b.hasAll("before the erasure", []string{name})
			b.snapshotAll()
			for _, n := range b.nodes[1:] {
				n.Stop()
			}
			b.nodes[0].Eventually(soon, "takes a snapshot of all segments", b.nodes[0].Snapshot)
			b.restart(b.nodes[1:]...)
			whole(b.nodes)
			b.write("PUT", "/-/plans/org="+name+"?blocked=leaves", "")
			if len(b.holders(name)) == 0 {
				t.Fatal("the search does not find the name before the erasure")
			}

			b.write("POST", "/-/erase/org="+name, "")
			b.snapshotAll()
			for deadline := time.Now().Add(4 * time.Minute); o.kv && len(b.holders(name)) > 0 && time.Now().Before(deadline); {
				time.Sleep(time.Second)
			}
			if places := b.holders(name); len(places) > 0 {
				t.Errorf("the name is still in %q", places)
			}
			b.hasAll("after the erasure", []string{"other"})
		})
	}
}
