package persistence

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/persist/cloudflare"
	"github.com/openclaw/edge/persist/disk"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// To compare releases, copy this file into a checkout of each. It must therefore use only helpers
// that release db8ef44 has.

var (
	costFor     = flag.Duration("cost.for", 0, "virtual time for which TestSnapshotCost measures each load; 0: the default of the load")
	costKeys    = flag.Int("cost.keys", 100_000, "keys of the three nodes of TestSnapshotCost")
	costTakes   = flag.Int("cost.takes", 20, "their takes per second")
	costDisks   = flag.Bool("cost.disks", true, "give the three nodes of TestSnapshotCost data directories")
	costUploads = flag.Int("cost.upload", 16_000, "bytes per second that each of the 30 members of TestSnapshotCost can upload")
)

const (
	costQuota  = "version: 1\nlimits: [{name: api, key: org, capacity: 1000000, window: month, max_buckets: 2000000}]\nkeys: {org: {header: X-Org}}"
	costBucket = "version: 1\nlimits: [{name: api, key: org, capacity: 100, refill_rate: 60/m}]\nkeys: {org: {header: X-Org}}"
)

// TestSnapshotCost logs what snapshots cost in KV and on disk, and how old they get. Run it with
// OPENCLAW_LONG=1 and -v. All times are virtual.
func TestSnapshotCost(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it simulates hours; run it with OPENCLAW_LONG=1")
	}
	run := func(name string, story func(*testing.T, *memnet.Network)) {
		t.Run(name, func(t *testing.T) { harness.Bubble(t, story) })
	}
	run("quotas", func(t *testing.T, net *memnet.Network) {
		c := startMetered(t, net, costQuota)
		defer c.stop()
		c.fill(*costKeys)
		// A chain on disk lasts 64 minutes, and the fill shortens the first at random. So many
		// minutes include two rewrites in either case.
		c.measure(time.Minute, 132*time.Minute, func() { c.takeRandom(*costTakes, *costKeys) })
		c.restoreFromKV()
	})
	run("buckets", func(t *testing.T, net *memnet.Network) {
		c := startMetered(t, net, costBucket)
		defer c.stop()
		c.measure(11*time.Minute, 2*time.Hour, func() { c.takeRandom(*costTakes, *costKeys) }) // the first keys expire after ten minutes
	})
	run("reservations", func(t *testing.T, net *memnet.Network) {
		c := startMetered(t, net, costQuota)
		defer c.stop()
		c.fill(*costKeys)
		var open []string
		c.measure(7*time.Minute, time.Hour, func() { open = c.reserveRandom(open, *costTakes, *costKeys) }) // records are kept for six minutes
	})
	run("every-key", func(t *testing.T, net *memnet.Network) {
		c := startMetered(t, net, costQuota)
		defer c.stop()
		c.fill(*costKeys)
		next := 0
		c.measure(30*time.Second, 3*time.Minute, func() {
			for range *costKeys / 8 { // jitter can make an interval shorter than ten seconds
				c.take(next % *costKeys)
				next++
			}
		})
	})
	run("30-members", snapshotAges)
}

// kvMeter counts what nodes send to KV, including calls that fail.
type kvMeter struct{ writes, deletes, bytes atomic.Int64 }

// uplink is one node's connection to KV.
type uplink struct {
	to        http.RoundTripper
	meter     *kvMeter
	bandwidth int           // bytes per second; 0: unlimited
	sending   chan struct{} // semaphore that makes concurrent calls share the bandwidth
}

func (u *uplink) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Body == nil {
		return u.to.RoundTrip(r)
	}
	body, err := io.ReadAll(r.Body)
	r.Body.Close()
	if err != nil {
		return nil, err
	}
	u.meter.bytes.Add(int64(len(body)))
	switch {
	case r.Method == http.MethodPut:
		u.meter.writes.Add(int64(bytes.Count(body, []byte(`"key":`))))
	case strings.HasSuffix(r.URL.Path, "/delete"):
		var keys []string
		if err := json.Unmarshal(body, &keys); err != nil {
			return nil, err
		}
		u.meter.deletes.Add(int64(len(keys)))
	}
	if u.bandwidth > 0 {
		u.sending <- struct{}{}
		select {
		case <-time.After(time.Duration(len(body)) * time.Second / time.Duration(u.bandwidth)):
		case <-r.Context().Done():
		}
		<-u.sending
	}
	if err := r.Context().Err(); err != nil {
		return nil, err
	}
	r = r.Clone(r.Context())
	r.Body = io.NopCloser(bytes.NewReader(body))
	return u.to.RoundTrip(r)
}

// metered is a cluster whose calls to KV are counted. Its only limit is named "api".
type metered struct {
	t      *testing.T
	ms     []*harness.Machine
	links  []*link
	server *kv.Server
	meter  kvMeter
	rng    *rand.Rand
	used   map[int]int64 // by key number
}

// newMetered returns a cluster of count machines without data directories. It starts no node.
func newMetered(t *testing.T, net *memnet.Network, count int, yaml string) *metered {
	c := &metered{t: t, server: kv.New(kv.Config{Lag: kvShows, Quota: kvAllows}), rng: rand.New(rand.NewPCG(1, 0)), used: map[int]int64{}}
	for i := range count {
		m := harness.NewMachine(t, net, i, "")
		m.Config = fixture.WithFile(t, m.Config, yaml)
		m.Config.Persist.Backend = config.BackendCloudflare
		m.Config.RoundRegion, m.Config.RoundWAN, m.Config.Tick = 500*time.Millisecond, 500*time.Millisecond, 100*time.Millisecond
		if i > 0 {
			m.Config.Join = []string{c.ms[0].Addr}
		}
		c.ms = append(c.ms, m)
	}
	return c
}

// startMetered starts three nodes.
func startMetered(t *testing.T, net *memnet.Network, yaml string) *metered {
	c := newMetered(t, net, 3, yaml)
	c.startEmpty()
	time.Sleep(3 * time.Minute) // new nodes reread KV for two minutes
	return c
}

// startEmpty starts all nodes with empty data directories, and waits until they are ready.
func (c *metered) startEmpty() {
	for _, m := range c.ms {
		if *costDisks {
			m.Config.DataDir = nodetest.Disk(c.t)
		}
		inKV(&m.Config, c.connect(0))
	}
	harness.StartAll(c.ms...)
}

// connect returns a new connection to KV. See uplink.bandwidth for the parameter.
func (c *metered) connect(bandwidth int) *link {
	l := &link{to: &uplink{to: c.server.RoundTripper(), meter: &c.meter, bandwidth: bandwidth, sending: make(chan struct{}, 1)}}
	c.links = append(c.links, l)
	return l
}

// stop ends all nodes without final snapshots in KV.
func (c *metered) stop() {
	for _, l := range c.links {
		l.cut.Store(true)
	}
	for _, m := range c.ms {
		_ = m.End() // a node without a disk reports that it could not store its final snapshot
		m.End = func() error { return nil }
	}
}

func costKey(i int) string { return fmt.Sprintf("key-%012d", i) }

// take takes one token of a key on a random node.
func (c *metered) take(key int) {
	c.ms[c.rng.IntN(len(c.ms))].MustTake("api", costKey(key), 1)
	c.used[key]++
}

func (c *metered) takeRandom(count, keys int) {
	for range count {
		c.take(c.rng.IntN(keys))
	}
}

// reserveRandom makes count reservations, and settles those of four calls ago. It returns the open
// ones.
func (c *metered) reserveRandom(open []string, count, keys int) []string {
	for range count {
		r, err := c.ms[c.rng.IntN(len(c.ms))].Reserve("api", costKey(c.rng.IntN(keys)), 100, time.Minute)
		if err != nil {
			c.t.Fatal(err)
		}
		open = append(open, r.ID)
	}
	for ; len(open) > 4*count; open = open[1:] {
		if _, err := c.ms[c.rng.IntN(len(c.ms))].Settle(open[0], 10); err != nil {
			c.t.Fatal(err)
		}
	}
	return open
}

// fill takes from each key once, at 5,000 keys a second.
func (c *metered) fill(keys int) {
	for key := range keys {
		c.take(key)
		if key%5000 == 4999 {
			time.Sleep(time.Second)
		}
	}
}

// costs are totals since the start of a cluster.
type costs struct {
	at                                        time.Time
	writes, deletes, calls, upload, diskBytes int64
}

func (c *metered) costs() costs {
	now := costs{at: time.Now(), writes: c.meter.writes.Load(), deletes: c.meter.deletes.Load(), upload: c.meter.bytes.Load()}
	now.calls = int64(c.server.Stats().Total())
	for _, m := range c.ms {
		for _, s := range m.Stats().Store.Stores {
			if s.Name == "disk" {
				now.diskBytes += int64(s.WrittenBytes)
			}
		}
	}
	return now
}

// report logs the cluster's costs per minute since an earlier reading, and what KV holds now. It
// returns the new reading.
func (c *metered) report(label string, from costs) costs {
	now, stored, size := c.costs(), c.server.Dump(), 0
	for _, p := range stored {
		size += len(p.Value)
	}
	rate := func(n int64) float64 { return float64(n) / now.at.Sub(from.at).Minutes() }
	c.t.Logf("%8s: per minute %.1f writes, %.1f deletes, %.1f calls, %.3f MB uploaded, %.3f MB to disks; KV holds %d values, %.2f MB",
		label, rate(now.writes-from.writes), rate(now.deletes-from.deletes), rate(now.calls-from.calls),
		rate(now.upload-from.upload)/1e6, rate(now.diskBytes-from.diskBytes)/1e6, len(stored), float64(size)/1e6)
	return now
}

// measure calls load once a second. After the warm-up, it logs the costs of up to twelve periods,
// and of the whole run.
func (c *metered) measure(warmUp, length time.Duration, load func()) {
	play := func(d time.Duration) {
		for range d / time.Second {
			load()
			time.Sleep(time.Second)
		}
	}
	play(warmUp)
	length = cmp.Or(*costFor, length)
	period := max(time.Minute, length/12)
	first := c.costs()
	for last := first; time.Since(first.at) < length; {
		play(period)
		last = c.report(time.Since(first.at).String(), last)
	}
	c.report("mean", first)
}

// restoreFromKV crashes all nodes, loses their disks, and checks that new nodes get all usage from
// KV within its call limit.
func (c *metered) restoreFromKV() {
	time.Sleep(5 * time.Second) // wait for gossip
	for _, m := range c.ms {
		if err := m.Snapshot(c.t.Context()); err != nil {
			c.t.Fatal(err)
		}
	}
	c.stop()
	time.Sleep(kvShows)
	began, before := time.Now(), c.costs()
	c.startEmpty()
	c.t.Logf("restore: ready after %v and %d calls, with %d wrong buckets", time.Since(began), c.costs().calls-before.calls, c.countWrong())
	for c.countWrong() > 0 && time.Since(began) < 10*time.Minute {
		time.Sleep(5 * time.Second)
	}
	if wrong := c.countWrong(); wrong > 0 {
		c.t.Fatalf("restore: %d of %d buckets are wrong", wrong, len(c.used)*len(c.ms))
	}
	c.t.Logf("restore: all usage is back after %v", time.Since(began))
	time.Sleep(6 * time.Minute) // include the rereads, and the deletion of the old values
	c.report("restore", costs{at: began, writes: before.writes, deletes: before.deletes, calls: before.calls, upload: before.upload})
	fullest := c.server.Stats().Fullest(5 * time.Minute)
	c.t.Logf("restore: %d calls in the fullest five minutes", fullest)
	if fullest > kvAllows {
		c.t.Errorf("%d calls in five minutes, KV allows %d", fullest, kvAllows)
	}
}

// countWrong returns how many buckets do not show the usage that was taken, summed over all nodes.
func (c *metered) countWrong() (wrong int) {
	for _, m := range c.ms {
		for key, used := range c.used {
			if b, err := m.Look("api", costKey(key)); err != nil || b.Used != crdt.Milli(used)*crdt.Token {
				wrong++
			}
		}
	}
	return wrong
}

// snapshotAges logs the age of the last complete snapshot on 30 members with slow uploads. The
// table and the bandwidth are both small, which saves CPU time: one node would need several
// intervals to upload the whole table.
func snapshotAges(t *testing.T, net *memnet.Network) {
	const members, keys = 30, 10_000
	c := newMetered(t, net, members, costQuota)
	fallback := nodetest.Disk(t)
	for _, m := range c.ms {
		m.Config.Stores = c.slowStores(fallback)
	}
	c.ms[0].Config.DataDir = nodetest.Disk(t) // for the operator token
	harness.StartAll(c.ms...)
	defer c.stop()
	c.fill(keys)
	steady := func() { c.takeRandom(20, keys) }
	length := cmp.Or(*costFor, 2*time.Minute)
	c.measureAges("warm-up", 4*time.Minute, steady)
	c.measureAges("steady", length, steady)

	harness.NewOperator(c.ms[0]).OK("POST /-/erase/org=" + costKey(0))
	c.measureAges("erasure", length, steady)

	next := keys
	c.measureAges("flood", length, func() {
		steady()
		for range keys / int(length.Seconds()) { // the table doubles
			c.take(next)
			next++
		}
	})

	c.server.Fault(kv.Fault{Kind: kv.Down, For: length})
	c.measureAges("outage", length, steady)
	c.measureAges("recovery", length, steady)
	t.Logf("%d calls in the fullest five minutes", c.server.Stats().Fullest(5*time.Minute))
}

// slowStores returns KV behind a slow uplink, and a fallback store in a directory that all nodes share.
func (c *metered) slowStores(dir string) *config.Stores {
	primary, err := cloudflare.New(cloudflare.Config{
		AccountID: "account", NamespaceID: "namespace", Token: "token", BaseURL: "http://kv" + kv.BasePath,
		Members: func() int { return len(c.ms) }, HTTPClient: &http.Client{Transport: c.connect(*costUploads)},
	})
	if err != nil {
		c.t.Fatal(err)
	}
	fallback, err := disk.Open("redis", dir)
	if err != nil {
		c.t.Fatal(err)
	}
	return &config.Stores{Primary: primary, Fallback: fallback, Shared: true}
}

// measureAges calls load once a second, and logs the greatest and the mean age of the nodes' last
// complete snapshots.
func (c *metered) measureAges(phase string, length time.Duration, load func()) {
	var greatest, sum, samples time.Duration
	before := c.costs()
	for second := range length / time.Second {
		load()
		time.Sleep(time.Second)
		if second%2 == 0 { // Stats is expensive, because it reads all buckets
			continue
		}
		for _, m := range c.ms {
			age := time.Since(cmp.Or(m.Stats().Store.LastSnapshot, before.at))
			greatest = max(greatest, age)
			sum += age
			samples++
		}
	}
	c.t.Logf("%8s: the age of the last snapshot is at most %.1f s, and %.1f s on average", phase, greatest.Seconds(), (sum / samples).Seconds())
	c.report(phase, before)
}
