package speed_test

import (
	"bufio"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// endpoints are the addresses and files of the server that gets all calls.
type endpoints struct {
	HTTP, GRPC, Redis, Gossip string
	Site                      string // of Caddy
	Config, DataDir           string
	Wait                      bool // Redis must confirm each call on a replica
}

// target is a cluster of nodes or of Redis servers.
type target struct {
	server
	endpoints
	load    func(t testing.TB, c call, keys int) // stores the result of a take or a vote for each key
	loaded  []call
	drivers map[string]*driver
}

func newTarget() *target { return &target{drivers: map[string]*driver{}} }

// fill creates the buckets and ratings that a call uses, unless they exist.
func (to *target) fill(t testing.TB, c call, keys int) {
	var needed []call
	if c.Limit != "" && c.Limit != "slots" { // a concurrency limit keeps nothing between calls
		needed = append(needed, call{Op: "take", Limit: c.Limit})
	}
	if c.Op == "vote" || c.Op == "lookup" || c.Op == "ranking" {
		needed = append(needed, call{Op: "vote", Limit: "bucket"})
	}
	for _, c := range needed {
		if !slices.Contains(to.loaded, c) {
			to.load(t, c, keys)
			to.loaded = append(to.loaded, c)
		}
	}
}

// startNodes starts a cluster in one region, and waits until it decides strict limits.
func (bed *testbed) startNodes(t testing.TB, binary string) *target {
	to := newTarget()
	config := writeFile(t, t.TempDir(), "edge.yaml", callsConfig)
	var metrics string
	for i := range bed.nodes {
		at := endpoints{HTTP: process.FreeAddr(t), GRPC: process.FreeAddr(t), Redis: process.FreeAddr(t), Gossip: process.FreeAddr(t),
			Site: process.FreeAddr(t), Config: config, DataDir: t.TempDir()}
		if i == 0 {
			to.endpoints = at
		}
		switch {
		case i == 0 && bed.host == "embedded":
			to.pids = append(to.pids, to.driver(t, "embedded").pids...)
		case i == 0 && bed.host == "caddy":
			to.startCaddy(t)
		default:
			metrics = process.FreeAddr(t)
			_, port, _ := strings.Cut(metrics, ":")
			words := []string{binary, "--config", config, "--node", fmt.Sprint("edge-", i+1), "--data-dir", at.DataDir,
				"--http", at.HTTP, "--grpc", at.GRPC, "--redis", at.Redis, "--gossip", at.Gossip, "--metrics-port", port}
			if i > 0 {
				words = append(words, "--voters=3", "--join", to.Gossip)
			}
			to.start(t, words...)
		}
		await(t, "http://"+at.HTTP+"/readyz", "")
	}
	if metrics != "" {
		await(t, "http://"+metrics+"/metrics", fmt.Sprintf(`\nopenclaw_strict_available 1\n.*\nopenclaw_strict_voters %d\n`, bed.nodes))
	}
	to.load = func(t testing.TB, c call, keys int) {
		if c.Op == "vote" {
			to.importVotes(t, binary, keys)
		} else {
			to.takeAll(t, c.Limit, keys)
		}
	}
	return to
}

// caddyBinary is the path of Caddy with the module, once it is built.
var caddyBinary string

// startCaddy runs Caddy with a path for each limit, and no limit on any other path.
func (to *target) startCaddy(t testing.TB) {
	if caddyBinary == "" {
		path := filepath.Join(filepath.Dir(process.Binary(t)), "caddy-with-module")
		if out, err := exec.Command("go", "build", "-C", "../../cmd/caddy", "-ldflags=-w", "-o", path).CombinedOutput(); err != nil {
			t.Fatalf("building Caddy: %v\n%s", err, out)
		}
		caddyBinary = path
	}
	const text = `{
	admin off
	persist_config off
	auto_https off
	storage file_system %[1]s/caddy
	openclaw_edge %[2]s {
		node edge-1
		data_dir %[1]s
		http %[3]s
		gossip %[4]s
	}
}
http://%[5]s {
	bind 127.0.0.1
	%[6]s
	respond ok
}
`
	var routes strings.Builder
	for _, f := range features {
		if f.Op == "take" {
			fmt.Fprintf(&routes, "openclaw_limit /%s %[1]s {\nfail_closed\n}\n", f.Limit)
		}
	}
	dir := t.TempDir()
	file := writeFile(t, dir, "Caddyfile", fmt.Sprintf(text, to.DataDir, to.Config, to.HTTP, to.Gossip, to.Site, &routes))
	to.start(t, "env", "XDG_DATA_HOME="+dir, caddyBinary, "run", "--config", file)
	await(t, "http://"+to.Site, "ok")
}

func (to *target) takeAll(t testing.TB, limit string, keys int) {
	const perBatch = 300 // a group counts three times, and a batch has at most 1,000 takes
	for batch := range slices.Chunk(keyNames(keys), perBatch) {
		response, err := http.Post("http://"+to.HTTP+"/v1/take", "application/json", strings.NewReader(batchBody(limit, batch)))
		if err != nil {
			t.Fatal(err)
		}
		body, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || !strings.HasPrefix(string(body), `{"allowed":true`) {
			t.Fatalf("filling %s: %v, %.300s", limit, err, body)
		}
	}
}

func (to *target) importVotes(t testing.TB, binary string, subjects int) {
	var rows strings.Builder
	rows.WriteString("subject,rater,vote\n")
	for _, name := range keyNames(subjects) {
		fmt.Fprintf(&rows, "%s,%[1]s,1\n", name)
	}
	file := writeFile(t, t.TempDir(), "votes.csv", rows.String())
	if out, err := exec.Command(binary, "ratings", "--import", file, "--addr", to.HTTP, "--data-dir", to.DataDir).CombinedOutput(); err != nil {
		t.Fatalf("importing votes: %v\n%s", err, out)
	}
}

// job is a line of a driver's input. The driver repeats the call for that long, and prints how
// many calls it has made. On an unexpected result, it prints the reason and exits.
type job struct {
	call
	Keys    int     `json:"keys"`
	Seconds float64 `json:"seconds"`
}

// driver is a process that sends the load through one interface.
type driver struct {
	server
	jobs    *json.Encoder
	results *bufio.Reader
}

// driver returns the driver of an interface, and starts it on the first call.
func (to *target) driver(t testing.TB, name string) *driver {
	if d := to.drivers[name]; d != nil {
		return d
	}
	at, _ := json.Marshal(to.endpoints) // strings cannot fail
	core, words := "1", []string{"env", driverEnv + "=" + name, os.Args[0], string(at)}
	switch name {
	case "embedded":
		core = "0" // it is a server
	case "js":
		words = []string{tier.Tool(t, "node"), "testdata/driver.mjs", "http://" + to.HTTP}
	case "python":
		words = []string{tier.Tool(t, "/usr/bin/python3", "python3"), "-B", "testdata/driver.py", "http://" + to.HTTP}
	}
	cmd := onCore(core, words...)
	cmd.Stderr = os.Stderr
	jobs, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	results, err := cmd.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	d := &driver{jobs: json.NewEncoder(jobs), results: bufio.NewReader(results)}
	d.add(t, cmd)
	to.drivers[name] = d
	return d
}

// run returns the number of calls.
func (d *driver) run(t testing.TB, j job) (calls float64) {
	if err := d.jobs.Encode(j); err != nil {
		t.Fatal(err)
	}
	if _, err := fmt.Fscanln(d.results, &calls); err != nil || calls == 0 {
		t.Fatalf("the driver has failed at %+v: %v", j, err)
	}
	return calls
}
