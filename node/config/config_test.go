package config

import (
	"encoding/base64"
	"errors"
	"flag"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

var update = flag.Bool("update", false, "rewrite golden files")

// Each case of testdata/config.txtar is NAME.yaml, followed by NAME.out: the warnings and the
// errors that it gets, in the words that a user reads.
func TestMistakesInTheFileAreNamedByLineAndColumn(t *testing.T) {
	const golden = "testdata/config.txtar"
	archive, err := txtar.ParseFile(golden)
	if err != nil {
		t.Fatal(err)
	}
	out := &txtar.Archive{Comment: archive.Comment}
	want := map[string]string{}
	for _, f := range archive.Files {
		want[f.Name] = string(f.Data)
	}
	for _, f := range archive.Files {
		name, ok := strings.CutSuffix(f.Name, ".yaml")
		if !ok {
			continue
		}
		_, warnings, err := Parse("edge.yaml", f.Data)
		lines := warnings
		if err != nil {
			lines = append(lines, err.Error())
		}
		got := strings.Join(append(lines, ""), "\n")
		out.Files = append(out.Files, f, txtar.File{Name: name + ".out", Data: []byte(got)})
		if got != want[name+".out"] && !*update {
			t.Errorf("%s:\n%s\n got %s\nwant %s", name, f.Data, got, want[name+".out"])
		}
	}
	if *update {
		if err := os.WriteFile(golden, txtar.Format(out), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}

// A file with every section.
const wholeFile = `
version: 7
cluster: openclaw
node: edge-1
region: eu-west
limits:
  - name: per-user
    capacity: 100
    refill_rate: 10
    key: {header: X-User-ID}
    on_partition: share
    backup: {capacity: 10, refill_rate: 0.5}
    max_buckets: 1000000
    ttl: 10m
    when: {method: [put, POST], host: "*.Example.com.", path: //a%20b/*/, header: {X-Tier: free}}
gossip:
  join: [edge-2.example:7946]
  keys: [MDEyMzQ1Njc4OWFiY2RlZg==, "${GOSSIP_KEY}"]
  keys_file: testdata/gossip.keys
  encryption: send
  max_extrapolation: 600ms
  lease: 3s
  round: {region: 50ms, wan: 200ms}
persist:
  snapshot_every: 10s
  reconcile_every: 5m
  kv: {backend: cloudflare, account_id: "1", namespace_id: "2", token_env: CF_API_TOKEN, base_url: "https://api.cloudflare.com/client/v4"}
  redis: {url: "rediss://:${REDIS_PASSWORD}@redis.example:6380", cluster: false}
admin: {token_env: OPENCLAW_ADMIN_TOKEN}
api: {token_env: OPENCLAW_API_TOKEN, require_token: true}
tls: {cert: a, key: b, client_ca: c}
ratings: {limit: per-user}
envoy:
  domains:
    edge:
      - {match: [{key: route, value: /login}, {key: user}], prefix: true, headers: X-Tier, limit: per-user}
      - {match: [{key: user}], prefix: true, headers: X-Tier, limit: per-user}
`

func TestTheWholeSchemaIsRead(t *testing.T) {
	t.Setenv("CF_API_TOKEN", "token")
	t.Setenv("REDIS_PASSWORD", "password")
	t.Setenv("GOSSIP_KEY", "c2VjcmV0IG51bWJlciAyIQ==")
	c, warnings, err := Parse("edge.yaml", []byte(wholeFile))
	if err != nil || len(warnings) > 0 {
		t.Fatal(warnings, err)
	}
	want := Default()
	want.File, want.LimitsVersion, want.Node, want.Region = "edge.yaml", 7, "edge-1", "eu-west"
	want.Join, want.GossipKeys = []string{"edge-2.example:7946"}, [][]byte{
		[]byte("0123456789abcdef"), []byte("secret number 2!"), []byte("secret number 3!"), []byte("secret number 4!")}
	want.GossipEncryption = gossip.Send
	want.AdminTokenEnv, want.APITokenEnv, want.APIRequireToken = "OPENCLAW_ADMIN_TOKEN", "OPENCLAW_API_TOKEN", true
	want.TLS = TLS{Cert: "a", Key: "b", ClientCA: "c", where: map[string]string{
		"a": "edge.yaml:31:13: tls.cert", "b": "edge.yaml:31:21: tls.key", "c": "edge.yaml:31:35: tls.client_ca"}}
	want.Envoy = map[string][]EnvoyRule{"edge": {
		{Match: []EnvoyEntry{{Key: "route", Value: "/login"}, {Key: "user"}}, Prefix: true, Headers: []string{"X-Tier"}, Limit: "per-user"},
		{Match: []EnvoyEntry{{Key: "user"}}, Prefix: true, Headers: []string{"X-Tier"}, Limit: "per-user"},
	}}
	want.Persist = Persist{
		SnapshotEvery: 10 * time.Second, ReconcileEvery: 5 * time.Minute,
		Backend: BackendCloudflare, AccountID: "1", NamespaceID: "2", TokenEnv: "CF_API_TOKEN", BaseURL: "https://api.cloudflare.com/client/v4",
		RedisURL: "rediss://:password@redis.example:6380",
	}
	want.Limits = []crdt.Definition{{
		Name: "per-user", Capacity: 100 * crdt.Token, Rate: rate(t, "10"), Policy: crdt.Share,
		TTL: 10 * time.Minute, MaxBuckets: 1_000_000, Key: "header=X-User-ID",
		Backup: &crdt.Backup{Capacity: 10 * crdt.Token, Rate: rate(t, "0.5")},
		When: []crdt.Condition{{Methods: []string{"POST", "PUT"}, Hosts: []string{"*.example.com"}, Paths: []string{"/a b/*"},
			Headers: []crdt.HeaderCondition{{Name: "x-tier", Values: []string{"free"}}}}},
	}}
	if !reflect.DeepEqual(c, want) {
		t.Errorf("got  %+v\nwant %+v", c, want)
	}
}

// A file that holds keys is nobody else's to read.
func TestKeysThatEverybodyCanReadAreWarnedOf(t *testing.T) {
	const keys, password = "gossip: {keys: [MDEyMzQ1Njc4OWFiY2RlZg==]}\n", "persist: {redis: {url: \"redis://:secret@127.0.0.1\"}}\ncluster: a\n"
	t.Setenv("REDIS_PASSWORD", "secret")
	for _, c := range []struct {
		text string
		mode os.FileMode
		want string
	}{
		{keys, 0o600, ""}, {keys, 0o640, ""}, {"", 0o666, ""},
		{"persist: {redis: {url: \"redis://:${REDIS_PASSWORD}@127.0.0.1\"}}\ncluster: a\n", 0o644, ""},
		{"persist: {redis: {url: \"redis://user@127.0.0.1:6379\"}}\ncluster: a\n", 0o644, ""},
		{keys, 0o644, ":2:17: warning: gossip.keys: contains a secret, and every user on this host can read the file; run chmod o= "},
		{keys, 0o646, ":2:17: warning: gossip.keys: contains a secret, and every user on this host can change the file; run chmod o= "},
		{password, 0o644, ":2:24: warning: persist.redis.url: contains a secret, and every user on this host can read the file; run chmod o= "},
	} {
		file := filepath.Join(t.TempDir(), "edge.yaml")
		if err := os.WriteFile(file, []byte("limits: [{name: a, capacity: 1, refill_rate: 1}]\n"+c.text), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Chmod(file, c.mode); err != nil {
			t.Fatal(err)
		}
		if c.want != "" {
			c.want = file + c.want + file
		}
		if _, warnings, err := Read(file); err != nil || strings.Join(warnings, "\n") != c.want {
			t.Errorf("mode %o: %q %v, want %q", c.mode, warnings, err, c.want)
		}
	}
}

func TestWhatTheFileLeavesOutHasItsDefault(t *testing.T) {
	c, _, err := Parse("edge.yaml", []byte("limits:\n- {name: a, capacity: 1, refill_rate: 1000/h}\npersist:\n"))
	if err != nil {
		t.Fatal(err)
	}
	want := Default()
	want.File = "edge.yaml"
	want.Limits = []crdt.Definition{{Name: "a", Capacity: crdt.Token, Rate: rate(t, "1000/h"), MaxBuckets: 1_000_000}}
	if !reflect.DeepEqual(c, want) {
		t.Errorf("got  %+v\nwant %+v", c, want)
	}
}

func TestWithoutAFileThereAreBuiltInLimits(t *testing.T) {
	c, _, err := Read("")
	if err != nil || c.LimitsVersion != 0 {
		t.Fatal(c.LimitsVersion, err)
	}
	for i, want := range []struct {
		name, rate string
		capacity   crdt.Milli
	}{{"per-user", "10", 100}, {"per-ip", "30", 300}, {"per-api-key", "10000/m", 10_000}} {
		l := c.Limits[i]
		if l.Name != want.name || l.Rate.String() != want.rate || l.Capacity != want.capacity*crdt.Token || l.Policy != crdt.Quorum {
			t.Errorf("%+v, want %+v", l, want)
		}
	}
	if _, _, err := Read(filepath.Join(t.TempDir(), "none.yaml")); err == nil {
		t.Error("a file that is not there was read")
	}
}

func TestFlagsAreCheckedByName(t *testing.T) {
	for name, spoil := range map[string]func(*Config){
		"--node":         func(c *Config) { c.Node = "a b" },
		"--region":       func(c *Config) { c.Region = "" },
		"--http":         func(c *Config) { c.HTTP = "8080" },
		"--grpc":         func(c *Config) { c.GRPC = "localhost" },
		"--gossip":       func(c *Config) { c.Gossip = "127.0.0.1:99999" },
		"--advertise":    func(c *Config) { c.Advertise = "edge" },
		"--join":         func(c *Config) { c.Join = []string{"edge-2:7946", "edge-3"} },
		"--metrics-port": func(c *Config) { c.MetricsPort = -1 },
	} {
		c := Default()
		c.Node = "edge-1"
		if err := c.Check(); err != nil {
			t.Fatal(err)
		}
		spoil(&c)
		if err := c.Check(); err == nil || !strings.HasPrefix(err.Error(), name+" ") {
			t.Errorf("%s: %v", name, err)
		}
	}
}

// What the refusal says to write is all that it takes.
func TestGossipBeyondLoopbackNeedsAKey(t *testing.T) {
	dir := t.TempDir()
	good := "limits: [{name: a, capacity: 1, refill_rate: 1}]\n"
	for _, hasFile := range []bool{false, true} {
		file, text := filepath.Join(dir, "edge.yaml"), ""
		c := Default()
		if c.Node = "edge-1"; hasFile {
			c.File, text = file, good
		}
		for addr, open := range map[string]bool{"127.0.0.1:0": false, "localhost:1": false, "[::1]:1": false, "127.9.9.9:1": false,
			"0.0.0.0:1": true, ":1": true, "[::]:1": true, "10.0.0.1:1": true, "edge-1.example:1": true} {
			if c.Gossip = addr; (c.Check() != nil) != open {
				t.Errorf("%s: %v", addr, c.Check())
			}
		}
		c.Gossip = "0.0.0.0:7946"
		said := c.Check().Error()
		for line := range strings.Lines(said) {
			if indented, ok := strings.CutPrefix(line, "  "); ok && !strings.HasPrefix(indented, "openclaw-edge keygen > gossip.key") {
				text += indented
			}
		}
		for name, text := range map[string]string{file: text, filepath.Join(dir, "gossip.key"): base64.StdEncoding.EncodeToString(make([]byte, 32)) + "\n"} {
			if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		mended, warnings, err := Read(file)
		mended.Node, mended.Gossip = c.Node, c.Gossip
		if err := errors.Join(err, mended.Check()); err != nil || len(warnings) > 0 || !strings.Contains(said, "\n  openclaw-edge keygen > gossip.key\n") {
			t.Errorf("%v %v, after\n%s", err, warnings, said)
		}
		if c.Insecure = true; c.Check() != nil {
			t.Error(c.Check())
		}
	}
}

func FuzzConfig(f *testing.F) {
	f.Add([]byte(wholeFile))
	f.Add([]byte("limits: [{name: a, capacity: 1, refill_rate: 1/d, key: {ip: true}, ttl: 1s}]"))
	f.Fuzz(func(t *testing.T, text []byte) {
		c, _, err := Parse("edge.yaml", text)
		if err != nil {
			if !strings.HasPrefix(err.Error(), "edge.yaml:") {
				t.Errorf("no position: %v", err)
			}
			return
		}
		for _, d := range c.Limits { // what the core may rely on
			if !limitName.MatchString(d.Name) || d.Capacity < crdt.Token || d.Capacity > crdt.MaxCapacity ||
				d.Rate.PerSecond() <= 0 || d.MaxBuckets == 0 || d.TTL < 0 {
				t.Errorf("accepted %+v", d)
			}
		}
	})
}

func rate(t *testing.T, text string) crdt.Rate {
	r, err := crdt.ParseRate(text)
	if err != nil {
		t.Fatal(err)
	}
	return r
}
