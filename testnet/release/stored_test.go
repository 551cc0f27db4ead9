package release_test

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/kv"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/redis"
	"github.com/openclaw/edge/testnet/seeds"
)

// storedLimits is the config of the first release's fixtures. Its limits are chosen so that their
// usage changes as little as possible over time.
const storedLimits = `version: 1
cluster: fixture
limits:
  - {name: rate, capacity: 100, refill_rate: 0.006/d}
  - {name: month, capacity: 1000, window: month}
  - {name: life, capacity: 1000, window: lifetime}
  - {name: votes, capacity: 100000, refill_rate: 100000/d}
ratings: {limit: votes}
`

// daysStored is the age at which the first release's fixtures are opened. It is within the month of
// storedAt.
const daysStored = 7

var storedAt = time.Date(2026, 12, 24, 1, 26, 0, 0, time.UTC)

// fixture is what the nodes of a release stored, and how to start today's nodes on it.
type fixture struct {
	release string
	limits  string    // the config, without the section persist
	clock   time.Time // at which the nodes start; zero: now
	lost    string    // a file that is deleted from each data directory before the start; "": none
	absent  string    // a node that is not started
	env     []string  // variables that the config refers to
	issuer  string    // the config's jwks_url or OpenID issuer, to which the saved keys are moved; "": none
}

// stores has a function for each kind of fixture, which starts nodes on a copy of it.
var stores = map[string]func(fixture, *testing.T) []*process.Node{
	"stopped": func(f fixture, t *testing.T) []*process.Node { return f.startOnDisks(t, "stopped") },
	"killed":  func(f fixture, t *testing.T) []*process.Node { return f.startOnDisks(t, "killed") },
	"cluster": func(f fixture, t *testing.T) []*process.Node { return f.startOnDisks(t, "cluster") },
	"redis":   fixture.startOnRedis,
	"kv":      fixture.startOnKV,
	"backup":  fixture.startFromBackup,
}

// Nodes of each release have taken, credited, reserved, settled, voted and removed. Today's nodes
// must restore all of it from every kind of store. The files in testdata/stored are as those nodes
// left them, except that the snapshots never expire.
//
// It runs in the unit tier, so it must not need any other program. The nodes are processes of the
// test binary.
func TestWhatWasStoredOpensWhole(t *testing.T) {
	if testing.Short() {
		t.Skip("starts real processes; run without -short")
	}
	checks := map[string]func(*testing.T){}
	first := fixture{release: firstRelease, limits: storedLimits, clock: storedAt.AddDate(0, 0, daysStored)}
	for store := range stores {
		if seeds.Long() || slices.Contains([]string{"killed", "cluster", "backup"}, store) { // the other stores hold the same segments
			checks[fourthRelease+"/"+store] = func(t *testing.T) { checkFourthRelease(t, store) }
		}
		checks[thirdRelease+"/"+store] = func(t *testing.T) { checkThirdRelease(t, store, time.Minute) }
		if store == "backup" { // earlier releases have none
			continue
		}
		checks[firstRelease+"/"+store] = func(t *testing.T) {
			nodes := first.open(t, store)
			for _, n := range nodes {
				compare(t, n, len(nodes))
			}
		}
		checks[secondRelease+"/"+store] = func(t *testing.T) { checkSecondRelease(t, store, time.Minute) }
	}
	for _, archive := range []string{"solo-killed", "trio-killed", "trio-stopped", "trio-outage"} {
		checks[fifthRelease+"/"+archive] = func(t *testing.T) { checkFifthRelease(t, archive) }
	}
	for _, store := range []string{"solo-killed", "trio-killed", "trio-stopped", "trio-outage", "trio-alone", "backup"} {
		checks[sixthRelease+"/"+store] = func(t *testing.T) { checkSixthRelease(t, store) }
	}
	for _, store := range []string{"trio-killed", "trio-voters", "backup"} {
		checks[seventhRelease+"/"+store] = func(t *testing.T) { checkLevel2Cluster(t, seventhRelease, store) }
	}
	for _, store := range []string{"trio-deltas", "kv", "redis"} {
		checks[eighthRelease+"/"+store] = func(t *testing.T) { checkEighthRelease(t, store) }
	}
	for _, store := range []string{"trio-records", "kv", "redis"} {
		checks[ninthRelease+"/"+store] = func(t *testing.T) { checkNinthRelease(t, store) }
	}
	checks[tenthRelease+"/trio-minority"] = checkRestartInAMinority
	checks[tenthRelease+"/solo-incomplete"] = func(t *testing.T) { checkIncompleteSnapshots(t, tenthRelease) }
	checks[eleventhRelease+"/solo-provisional"] = func(t *testing.T) { checkProvisionalLockouts(t, eleventhRelease) }
	checks[eleventhRelease+"/trio-unmet"] = checkUnmetVoter
	for _, store := range []string{"trio-killed", "kv", "backup"} {
		checks[twelfthRelease+"/"+store] = func(t *testing.T) { checkLevel2Cluster(t, twelfthRelease, store) }
	}
	checks[twelfthRelease+"/solo-incomplete"] = func(t *testing.T) { checkIncompleteSnapshots(t, twelfthRelease) }
	checks[twelfthRelease+"/partial backup"] = checkPartialBackup
	checks[twelfthRelease+"/solo-provisional"] = func(t *testing.T) { checkProvisionalLockouts(t, twelfthRelease) }
	checks[twelfthRelease+"/trio-rolled-back"] = checkVoidLog
	checks[twelfthRelease+"/solo-rolled-back"] = checkStaleManifest
	checks[secondRelease+"/a year later"] = func(t *testing.T) { checkSecondRelease(t, "stopped", 366*24*time.Hour) }
	checks[thirdRelease+"/a year later"] = func(t *testing.T) { checkThirdRelease(t, "killed", 366*24*time.Hour) }
	checks[thirdRelease+"/votes file"] = checkVotesFile
	checks[thirdRelease+"/limits file"] = checkLimitsFile
	runConcurrently(t, checks)
}

// runConcurrently runs subtests that mostly wait for elections and snapshots, eight at a time. With
// t.Parallel, a machine with two cores would run only two. Each has up to three processes, so many
// more at once would starve each other on a busy machine.
func runConcurrently(t *testing.T, subtests map[string]func(*testing.T)) {
	var running sync.WaitGroup
	slots := make(chan struct{}, 8)
	for _, name := range slices.Sorted(maps.Keys(subtests)) {
		slots <- struct{}{}
		running.Go(func() {
			defer func() { <-slots }()
			t.Run(name, subtests[name])
		})
	}
	running.Wait()
}

// open starts nodes on a store, and waits until they have restored it, saved it again, and reach
// each other.
func (f fixture) open(t *testing.T, store string) []*process.Node {
	nodes := stores[store](f, t)
	for _, n := range nodes {
		n.Ready(patience)
	}
	for range 2 { // snapshots must not lose what was restored
		awaitSnapshots(nodes)
	}
	for _, n := range nodes { // in a partition, a node reports only its share of some limits
		n.Eventually(patience, "reaches its peers", func() bool { return n.Metric(`openclaw_cluster_members{state="alive"}`) == float64(len(nodes)) })
	}
	return nodes
}

// awaitSnapshots waits until each node has begun and completed a periodic snapshot.
func awaitSnapshots(nodes []*process.Node) {
	now := time.Now()
	poll := time.Tick(250 * time.Millisecond) // the pace of Eventually would keep a core busy
	for _, n := range nodes {
		n.Eventually(patience, "saves a snapshot", func() bool {
			<-poll
			var cluster api.Cluster
			return n.Get("/v1/cluster", &cluster) && cluster.Store.LastSnapshot != nil && cluster.Store.LastSnapshot.After(now)
		})
	}
}

func (f fixture) path(file string) string {
	return filepath.Join("testdata", "stored", f.release, file)
}

// starter returns a function that starts a node, with the given text as the persist section of its
// config. All nodes that it starts share one clock.
func (f fixture) starter(t *testing.T, persist string) func(process.Options) *process.Node {
	ahead := time.Until(f.clock)
	return func(o process.Options) *process.Node {
		o.Config, o.Hasty = f.limits+"persist: {snapshot_every: 2s, "+persist+"}\n", true
		o.Env = append(o.Env, f.env...)
		if !f.clock.IsZero() {
			o.Binary, o.Env = os.Args[0], append(o.Env, clockVariable+"="+ahead.String())
			o.OwnClock = true
		}
		return process.Start(t, o)
	}
}

// startOnDisks starts a node on each data directory of an archive.
func (f fixture) startOnDisks(t *testing.T, archive string) (nodes []*process.Node) {
	dir, start := t.TempDir(), f.starter(t, "kv: {backend: local}")
	if err := extract(f.path(archive+".tar.gz"), dir); err != nil {
		t.Fatal(err)
	}
	homes, _ := filepath.Glob(dir + "/*")
	for i, home := range homes {
		if filepath.Base(home) == f.absent {
			continue
		}
		replaceRosterAddresses(t, filepath.Join(home, "roster"))
		if f.issuer != "" {
			replaceIssuer(t, filepath.Join(home, "jwks.json"), f.issuer)
		}
		if f.lost != "" {
			if err := os.Remove(filepath.Join(home, f.lost)); err != nil {
				t.Fatal(err)
			}
		}
		o := process.Options{Node: filepath.Base(home), Region: regions[i], Dir: home}
		if i > 0 {
			o.Join = []string{nodes[0].Gossip} // the addresses that they remember are gone
		}
		nodes = append(nodes, start(o))
	}
	return nodes
}

// extract unpacks a .tar.gz file into a directory. The files keep their permissions, but not their
// owners or times.
func extract(archive, dir string) error {
	file, err := os.Open(archive)
	if err != nil {
		return err
	}
	defer file.Close()
	unzipped, err := gzip.NewReader(file)
	if err != nil {
		return err
	}
	entries := tar.NewReader(unzipped)
	for {
		header, err := entries.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return err
		}
		content, err := io.ReadAll(entries)
		if err != nil {
			return err
		}
		path := filepath.Join(dir, header.Name)
		mode := header.FileInfo().Mode().Perm()
		switch {
		case !filepath.IsLocal(header.Name):
			err = fmt.Errorf("%s: %s is outside the directory", archive, header.Name)
		case header.Typeflag == tar.TypeDir:
			err = os.MkdirAll(path, mode)
		case header.Typeflag == tar.TypeReg:
			err = errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, mode)) // some archives list no directories
		default:
			err = fmt.Errorf("%s: %s is neither a file nor a directory", archive, header.Name)
		}
		if err != nil {
			return err
		}
	}
}

// replaceRosterAddresses rewrites a node's saved member list to use ports that the test owns.
// Another program may be listening on the recorded ones.
func replaceRosterAddresses(t *testing.T, file string) {
	text := regexp.MustCompile(`127\.0\.0\.1:\d+`).ReplaceAllStringFunc(readFile(t, file), func(string) string { return process.FreeAddr(t) })
	var roster struct{ Entries json.RawMessage }
	var entries bytes.Buffer
	if err := errors.Join(json.Unmarshal([]byte(text), &roster), json.Compact(&entries, roster.Entries)); err != nil {
		t.Fatal(err)
	}
	sum := crc32.Checksum(entries.Bytes(), crc32.MakeTable(crc32.Castagnoli))
	text = regexp.MustCompile(`"sum": \d+`).ReplaceAllString(text, fmt.Sprint(`"sum": `, sum))
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

func (f fixture) startOnRedis(t *testing.T) []*process.Node {
	return []*process.Node{f.redisStarter(t)(process.Options{})}
}

// redisStarter is like starter, for nodes that share a Redis server with the fixture's data.
func (f fixture) redisStarter(t *testing.T) func(process.Options) *process.Node {
	server := redis.Start(t, redis.Options{})
	var hashes map[string]map[string][]byte
	f.readJSON(t, "redis.json", &hashes)
	for key, fields := range hashes {
		for field, value := range fields {
			if err := server.Do("HSET", key, field, value); err != nil {
				t.Fatal(err)
			}
		}
	}
	return f.starter(t, fmt.Sprintf("kv: {backend: none}, redis: {url: %q}", server.URL()))
}

func (f fixture) startOnKV(t *testing.T) []*process.Node {
	return []*process.Node{f.kvStarter(t)(process.Options{})}
}

// kvStarter is like starter, for nodes that share a KV namespace with the fixture's data.
func (f fixture) kvStarter(t *testing.T) func(process.Options) *process.Node {
	store := kv.New(kv.Config{})
	server := httptest.NewServer(store)
	t.Cleanup(func() { store.Close(); server.CloseClientConnections(); server.Close() })
	var pairs json.RawMessage
	f.readJSON(t, "kv.json", &pairs)
	put := httptest.NewRequest(http.MethodPut, kv.BasePath+"/accounts/account/storage/kv/namespaces/namespace/bulk", bytes.NewReader(pairs))
	put.Header.Set("Authorization", "Bearer token")
	answer := httptest.NewRecorder()
	store.ServeHTTP(answer, put)
	if answer.Code != http.StatusOK {
		t.Fatal(answer.Body)
	}
	start := f.starter(t, fmt.Sprintf("kv: {backend: cloudflare, account_id: account, "+
		"namespace_id: namespace, token_env: KV_TOKEN, base_url: %q}", server.URL+kv.BasePath))
	return func(o process.Options) *process.Node {
		o.Env = []string{"KV_TOKEN=token"}
		o.Dir = t.TempDir()
		if err := kv.Rested(o.Dir); err != nil {
			t.Fatal(err)
		}
		return start(o)
	}
}

// startFromBackup restores a backup file into an empty node.
func (f fixture) startFromBackup(t *testing.T) []*process.Node {
	n := f.starter(t, "kv: {backend: local}")(process.Options{})
	n.Ready(patience)
	restore(t, n, readFile(t, f.path("edge.backup")))
	return []*process.Node{n}
}

func restore(t *testing.T, n *process.Node, backup string) {
	t.Helper()
	if answer, text, err := ask(n, "POST /-/restore?merge=true "+backup); err != nil || answer.StatusCode != http.StatusOK {
		t.Fatalf("%s does not restore the backup: %v %s", n.Node, err, text)
	}
}

type rating struct {
	Subject  string
	Up, Down int
	Wilson   float64 `json:"wilson_lower_bound"`
}

// compare checks that a node has all the data that the first release has stored, which is the same
// in each kind of store.
func compare(t *testing.T, n *process.Node, members int) {
	var want struct {
		Used    map[string]float64 // tokens, by LIMIT/KEY
		Ratings []rating           // the best one first
	}
	fixture{release: firstRelease}.readJSON(t, "answers.json", &want)
	for bucket, was := range want.Used {
		var is struct{ Used float64 }
		if !n.Get("/v1/buckets/"+bucket, &is) || !stillUsed(bucket, was, is.Used) {
			t.Errorf("%s: %v tokens of %s are used, want %v", n.Node, is.Used, bucket, was)
		}
	}
	var is struct{ Ratings []rating }
	if !n.Get("/v1/ratings?top=100", &is) || !slices.Equal(is.Ratings, want.Ratings) {
		t.Errorf("%s: the ranking is\n%v, want\n%v", n.Node, is.Ratings, want.Ratings)
	}
	for i := range 4 {
		vote := fmt.Sprintf(`POST /v1/ratings/spam-%d {"vote":1,"rater":"bot"}`, i)
		if answer, text, err := ask(n, vote); err != nil || answer.StatusCode != http.StatusGone {
			t.Errorf("%s: a vote for a subject that was removed: %v %s", n.Node, err, text)
		}
	}
	var cluster struct {
		Expected int `json:"expected_members"`
	}
	if !n.Get("/v1/cluster", &cluster) || cluster.Expected != members {
		t.Errorf("%s knows %d members, want %d", n.Node, cluster.Expected, members)
	}
}

// stillUsed reports whether a bucket's current usage (the last parameter) is consistent with its
// stored usage (the second), given the time that has passed.
func stillUsed(bucket string, was, is float64) bool {
	limit, key, _ := strings.Cut(bucket, "/")
	switch {
	case strings.HasPrefix(key, "open-") && is == 0:
		return true // the estimate of a reservation that was never settled may have come back
	case limit == "rate": // one token is refilled in 167 days
		return is <= was+0.001 && is >= was-0.002-0.006*daysStored
	}
	return is == was
}

func (f fixture) readJSON(t *testing.T, file string, into any) {
	t.Helper()
	text, err := os.ReadFile(f.path(file))
	if err == nil {
		err = json.Unmarshal(text, into)
	}
	if err != nil {
		t.Fatal(err)
	}
}
