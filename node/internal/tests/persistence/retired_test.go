package persistence

import (
	"bytes"
	"fmt"
	"os"
	"regexp"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cespare/xxhash/v2"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/memnet"
)

const retiredLimits = "limits: [{name: burst, key: org, capacity: 100, refill_rate: 1/h}]\nplans: {pro: {burst: 200}}"

var retiredName = regexp.MustCompile(`:(c\d\d|[rk]\d):`)

// legacyPlan returns a batch in format 6 that assigns the plan pro.
func legacyPlan(t *testing.T, customer string) []byte {
	var batch bytes.Buffer
	if err := msgpack.NewEncoder(&batch).EncodeMulti(6, []any{customer, "pro", "", uint64(crdt.StampAt(time.Now())), 0}); err != nil {
		t.Fatal(err)
	}
	return batch.Bytes()
}

// retiredValues returns what an earlier run of a node has stored: a plan and a reservation for each
// of several customers, and one reservation more in a redundant value. It also returns the IDs, that
// of the redundant reservation last.
func retiredValues(t *testing.T, c config.Config, customers int) (values []persist.Value, ids []string) {
	c.Stores = nil
	for i := range customers + 1 {
		old, err := inside.New(c)
		if err != nil {
			t.Fatal(err)
		}
		add := func(prefix, name string, sequence uint64, payload []byte) {
			s := segment.Segment{
				Name: name, Cluster: c.Cluster, Node: c.Node, Writer: uint64(1 + i), Sequence: sequence,
				Time: time.Now(), Clock: old.Refill().AppendStored(nil), Payload: payload,
			}
			data, err := s.Bytes()
			if err != nil {
				t.Fatal(err)
			}
			values = append(values, persist.Value{Key: s.Key(prefix).String(), Version: sequence, Data: data})
		}
		org, sequence := fmt.Sprint("o", i), uint64(1)
		if i == customers {
			sequence += 1 << 32
		}
		r, err := old.Reserve("burst", org, 5, time.Hour)
		if err != nil {
			t.Fatal(err)
		}
		ids = append(ids, r.ID)
		add("rating_bucket", fmt.Sprint("r", i%4), sequence, old.BatchesOf(map[string]bool{org: true}, 1000)[0])
		add("rating_keys", fmt.Sprint("k", i%4), sequence, nil)
		add("rating_plans", fmt.Sprintf("c%02d", xxhash.Sum64String("org="+org)>>60), sequence, legacyPlan(t, "org="+org))
	}
	return values, ids
}

// The shared store has the only copy of some plans and reservations. At the moment when their
// retired segments are gone, the store alone must restore them.
func TestRetiredSegmentsAreReplacedInASharedStore(t *testing.T) {
	harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
		const customers = 12
		open := func(dir string) *disk.Store {
			store, err := disk.Open("kv", dir)
			if err != nil {
				t.Fatal(err)
			}
			return store
		}
		dir, crashed := nodetest.Disk(t), nodetest.Disk(t)
		shared := open(dir)
		machines := harness.StartCluster(t, net, 3, func(c *config.Config) {
			*c = fixture.WithFile(t, *c, harness.AccountsFile(1, retiredLimits))
			c.Stores = &config.Stores{Primary: shared, Shared: true}
		})
		c := machines[0].Config
		values, ids := retiredValues(t, c, customers)
		if err := shared.Put(t.Context(), values); err != nil {
			t.Fatal(err)
		}
		for began, isClean := time.Now(), false; !isClean; {
			time.Sleep(time.Second)
			synctest.Wait()
			keys, err := shared.List(t.Context(), "rating_")
			if err != nil || time.Since(began) > 5*time.Minute {
				harness.StopAll(machines...)
				t.Fatalf("the store still has %v: %v", keys, err)
			}
			isClean = !slices.ContainsFunc(keys, func(e persist.Entry) bool { return retiredName.MatchString(e.Key) })
		}
		if err := os.CopyFS(crashed, os.DirFS(dir)); err != nil {
			t.Fatal(err)
		}
		harness.StopAll(machines...)

		m := harness.NewMachine(t, net, 0, nodetest.Disk(t))
		m.Config = fixture.WithFile(t, m.Config, harness.AccountsFile(1, retiredLimits))
		m.Config.Stores = &config.Stores{Primary: open(crashed), Shared: true}
		m.Start()
		defer m.Stop()
		for i, id := range ids {
			harness.NewOperator(m).Want(fmt.Sprint("GET /-/plans/org=o", i), `"plan":"pro"`)
			if settled, err := m.Settle(id, 5); err != nil || settled.Known != (i < customers) {
				t.Errorf("reservation %d: %+v, %v", i, settled, err)
			}
		}
	})
}

// The previous release sends collection 3 to a peer whose version it remembers from long ago.
func TestAPayloadWithTheRetiredCollectionIsAccepted(t *testing.T) {
	harness.Story(t, 1, retiredLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		source, err := inside.New(nodes[0].Config)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := source.Customers().Set("org", "new", func(string, string) (string, string) { return "pro", "" }); err != nil {
			t.Fatal(err)
		}
		records := source.Customers().Records()
		accounts, _ := records.Pack(nil, records.Drain(nil, false), 100)
		legacy := legacyPlan(t, "org=old")
		payload := slices.Concat([]byte{3, byte(len(legacy))}, legacy, []byte{account.RecordsKind, byte(len(accounts))}, accounts)
		if learnt, err := replica.New(nodes[0].Node.Replicated()).Unpack(payload, nil); err != nil || len(learnt) != 1 {
			t.Errorf("Unpack = %v, %v", learnt, err)
		}
		nodes[0].Want("GET /-/plans/org=new", `"plan":"pro"`)
	})
}
