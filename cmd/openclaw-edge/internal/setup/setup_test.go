package setup

import (
	"crypto/tls"
	"crypto/x509"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/tier"
)

var three = []string{"eu=a", "us=b", "ap=c"}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// beforeLastRun is the history that run has last started from. The tests change the working
// directory, so they never run in parallel.
var beforeLastRun history

// run works on the directory prod.
func run(t *testing.T, o Options) Report {
	t.Helper()
	o.Dir = "prod"
	if g, err := plan(o, time.Now()); err == nil {
		beforeLastRun = g.before.History
	}
	report, err := Run(o, time.Now())
	must(t, err)
	return report
}

func create(t *testing.T, o Options) Report {
	t.Helper()
	t.Chdir(t.TempDir())
	return run(t, o)
}

func tree(t *testing.T) map[string]string {
	files := map[string]string{}
	must(t, fs.WalkDir(os.DirFS("prod"), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		text, err := os.ReadFile("prod/" + name)
		files[name] = string(text)
		return err
	}))
	return files
}

func edit(t *testing.T, name, old, next string) {
	t.Helper()
	text := tree(t)[name]
	contains(t, text, old)
	must(t, os.WriteFile("prod/"+name, []byte(strings.Replace(text, old, next, 1)), 0o600))
}

func contains(t *testing.T, text string, want ...string) {
	t.Helper()
	for _, part := range want {
		if !strings.Contains(text, part) {
			t.Errorf("%q is missing from: %s", part, text)
		}
	}
}

func changedSince(t *testing.T, before map[string]string, want ...string) {
	t.Helper()
	files := tree(t)
	maps.DeleteFunc(files, func(name, text string) bool {
		return before[name] == text || slices.Contains([]string{installFile, deployFile, revisionFile}, filepath.Base(name))
	})
	if got := slices.Sorted(maps.Keys(files)); !slices.Equal(got, want) {
		t.Errorf("changed %v, want %v", got, want)
	}
}

func refuses(t *testing.T, o Options, want string) {
	t.Helper()
	before := tree(t)
	o.Dir = "prod"
	if _, err := Run(o, time.Now()); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
		t.Errorf("%+v: got %v, want %q", o, err, want)
	}
	changedSince(t, before)
}

func verify(t *testing.T, host string, at time.Time) {
	t.Helper()
	files := tree(t)
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(files["ca.pem"]))
	pair, err := tls.X509KeyPair([]byte(files[host+"/edge.pem"]), []byte(files[host+"/edge.key"]))
	must(t, err)
	_, err = pair.Leaf.Verify(x509.VerifyOptions{Roots: roots, DNSName: host, CurrentTime: at})
	must(t, err)
}

// formCluster checks that the hosts' files belong together.
func formCluster(t *testing.T, hosts ...string) {
	t.Helper()
	files := tree(t)
	for _, host := range hosts {
		verify(t, host, time.Now())
		c, warnings, err := config.Read("prod/" + host + "/edge.yaml")
		must(t, err)
		if len(warnings) > 0 || c.Voters != len(hosts) || len(c.Join) != len(hosts) || !c.APIRequireToken {
			t.Errorf("%s: %v; %d voters, join %v, require_token %t", host, warnings, c.Voters, c.Join, c.APIRequireToken)
		}
		for _, name := range []string{"/edge.yaml", "/gossip.key"} {
			if files[host+name] != files[hosts[0]+name] {
				t.Errorf("%s differs", host+name)
			}
		}
		contains(t, files[host+"/environment"], "API_TOKEN="+token(files[clientFile], apiTokenEnv)+"\n", "ADMIN_TOKEN="+files["monitoring/"+adminTokenFile]+"\n")
	}
	lists := files[clientFile] + files["monitoring/prometheus.yml"] + files["monitoring/alertmanager.yml"]
	for text, each := range map[string]int{":8080": 2, ":9100": 1, "receiver: failover-": 1} {
		if got := strings.Count(lists, text); got != each*len(hosts) {
			t.Errorf("%q appears %d times for %d nodes", text, got, len(hosts))
		}
	}
}

func TestEveryKindOfHost(t *testing.T) {
	long := strings.Repeat("long.", 20) + "example"
	create(t, Options{Nodes: []string{"eu=Edge-1.Example.", "eu=[2001:DB8:0::1]", "us=::ffff:203.0.113.7", "no=null", "1=" + long}})
	formCluster(t, "edge-1.example", "2001:db8::1", "203.0.113.7", "null", long)
	contains(t, tree(t)["203.0.113.7/environment"], "GOSSIP=0.0.0.0:7946", "ADVERTISE=203.0.113.7:7946")
}

func TestMonitoringIsValidAsWritten(t *testing.T) {
	promtool, amtool := tier.Tool(t, "promtool"), tier.Tool(t, "amtool")
	for _, noTLS := range []bool{false, true} {
		create(t, Options{Settings: Settings{NoTLS: noTLS}, Nodes: []string{"eu=edge-3", "us=2001:db8::", "ap=203.0.113.7"}})
		const routes = "prod/monitoring/alertmanager.yml"
		for want, command := range map[string][]string{
			"rules found":            {promtool, "check", "config", "prod/monitoring/prometheus.yml"},
			"6 receivers":            {amtool, "check-config", routes},
			"failover-ip-2001_db8__": {amtool, "config", "routes", "test", "--config.file=" + routes, "failover=backup", "node=ip-2001_db8__"},
		} {
			out, err := exec.CommandContext(t.Context(), command[0], command[1:]...).CombinedOutput()
			contains(t, string(out), want)
			must(t, err)
		}
		if left := regexp.MustCompile(`(?m)^[^#\n]*example.*`).FindString(tree(t)["monitoring/alertmanager.yml"]); left != "" {
			t.Error("an example address is in use:", left)
		}
	}
}

func TestSecretsStayPrivate(t *testing.T) {
	const password = "hunter2 $x `y` \"\\ '@/#"
	t.Setenv(kvTokenEnv, "hunter2")
	t.Setenv(redisPasswordEnv, password)
	report := create(t, Options{Settings: Settings{KVAccount: "01", KVNamespace: "02", RedisURL: "rediss://edge@redis.example/2"}, Nodes: three})
	formCluster(t, "a", "b", "c")
	files := tree(t)
	secret := regexp.MustCompile(`hunter2|PRIVATE KEY|[0-9a-f]{64}|` + regexp.QuoteMeta(files["a/gossip.key"]))
	if secret.MatchString(report.Text + files["a/edge.yaml"] + files[stateFile]) {
		t.Error("the report, the config or the state has a secret")
	}
	for name, text := range files {
		info, err := os.Stat("prod/" + name)
		must(t, err)
		if secret.MatchString(text) && info.Mode().Perm() != 0o600 || name != caKeyFile && strings.Contains(text, files[caKeyFile]) {
			t.Errorf("%s, with mode %v, exposes a secret", name, info.Mode())
		}
	}
	t.Run("a shell reads the password", func(t *testing.T) {
		out, err := exec.CommandContext(t.Context(), tier.Tool(t, "sh"), "-c", `unset REDIS_PASSWORD; . prod/c/environment; printf %s "$REDIS_PASSWORD"`).Output()
		if string(out) != password {
			t.Errorf("got %q, %v", out, err)
		}
	})
}

func TestBadInputWritesNothing(t *testing.T) {
	t.Chdir(t.TempDir())
	t.Setenv(kvTokenEnv, "")
	must(t, os.Mkdir("prod", 0o700))
	for _, host := range []string{"", "..", "a/b", "a b", "a\n", "-a", "a:8080", "https://u:hunter2@a", "*.a", "10.0.0.256", "0.0.0.0", "fe80::1%eth0", "Monitoring", "ca.key", "B."} {
		refuses(t, Options{Nodes: []string{"us=b", "eu=" + host}}, "host ")
	}
	for _, region := range []string{"", "e u", "$(x)", "eu\n", "US", "REDIS_PASSWORD"} {
		refuses(t, Options{Nodes: []string{"us=b", region + "=a"}}, "region")
	}
	for want, s := range map[string]Settings{
		"--cluster":      {Cluster: "a b"},
		"--metrics-port": {MetricsPort: 8080},
		"8081":           {MetricsPort: 8081},
		"--kv-namespace": {KVAccount: "1"},
		"CF_API_TOKEN":   {KVAccount: "1", KVNamespace: "2"},
		"REDIS_PASSWORD": {RedisURL: "redis://:hunter2@r"},
		"expected redis": {RedisURL: "redis://r?password=hunter2"},
		"would reject":   {RedisURL: "http://r"},
	} {
		refuses(t, Options{Settings: s, Nodes: three}, want)
	}
	refuses(t, Options{Nodes: []string{"a.example=eu"}}, "eu=a.example")
	refuses(t, Options{Nodes: []string{"203.0.113.7=eu"}}, "eu=203.0.113.7")
	refuses(t, Options{}, "no nodes")
	refuses(t, Options{Renew: true}, "does not exist")

	run(t, Options{Nodes: three})
	refuses(t, Options{Nodes: []string{"us=a"}}, "already in region eu")
	refuses(t, Options{Nodes: []string{"eu=a", "us=b", "ap=corrected"}}, "--remove c")
	refuses(t, Options{Remove: []string{"d"}}, "not a node")
	refuses(t, Options{Settings: Settings{NoTLS: true}}, "other flags")
	edit(t, "b/edge.yaml", "capacity", "capacty")
	refuses(t, Options{}, "capacty")
}

func TestLostSecretsAreNotReplaced(t *testing.T) {
	for _, pattern := range []string{"ca.key", "*/gossip.key", "*/environment"} {
		create(t, Options{Nodes: three})
		names, _ := filepath.Glob("prod/" + pattern)
		for _, name := range names {
			must(t, os.Remove(name))
		}
		refuses(t, Options{Nodes: []string{"sa=d"}}, pattern)
	}
}

func TestARegionWithHalfOfTheVotersWarns(t *testing.T) {
	for nodes, want := range map[string]int{"eu=a": 1, "eu=a us=b": 2, "eu=a eu=b us=c ap=d": 1, "eu=a eu=b us=c us=d ap=e": 0} {
		if got := create(t, Options{Nodes: strings.Fields(nodes)}).Warnings; len(got) != want {
			t.Errorf("%s: %q", nodes, got)
		}
	}
}

func TestEditsSurviveAndReachNewNodes(t *testing.T) {
	create(t, Options{Nodes: three})
	edit(t, "monitoring/alertmanager.yml", "#openclaw", "#mine")
	edit(t, "monitoring/rules/data.yml", "groups:", "groups: # mine")
	edit(t, "a/environment", "#OPENCLAW_GRPC", "OPENCLAW_GRPC")
	edit(t, "b/edge.yaml", "capacity: 100", "capacity: 7")
	before := tree(t)
	run(t, Options{Nodes: three})
	changedSince(t, before, "a/edge.yaml", "b/environment", "c/edge.yaml", "c/environment", "init.json")

	edit(t, "c/edge.yaml", "capacity: 20", "capacity: 9")
	edit(t, "c/edge.yaml", "version: 1", "version: 2")
	run(t, Options{Nodes: []string{"sa=d"}})
	formCluster(t, "a", "b", "c", "d")
	contains(t, tree(t)["d/edge.yaml"], "capacity: 7", "capacity: 9")
	contains(t, tree(t)["d/environment"], "\nOPENCLAW_GRPC", "NODE=d\n")

	run(t, Options{Remove: []string{"d"}})
	formCluster(t, "a", "b", "c")
	contains(t, tree(t)["d/edge.yaml"], "voters: 3")
	contains(t, tree(t)["monitoring/alertmanager.yml"], "#mine")
}

func TestConflictingEditsAreKept(t *testing.T) {
	create(t, Options{Nodes: three})
	edit(t, "a/edge.yaml", "capacity: 100", "capacity: 7")
	edit(t, "b/edge.yaml", "capacity: 100", "capacity: 8")
	before := tree(t)
	contains(t, strings.Join(run(t, Options{}).Warnings, ""), "a/edge.yaml differs", "b/edge.yaml differs")
	changedSince(t, before, stateFile)
	refuses(t, Options{Nodes: []string{"sa=d"}}, "different edits")
}

func TestAnEditedListIsLeftToItsAuthor(t *testing.T) {
	create(t, Options{Nodes: three})
	edit(t, "a/edge.yaml", `"a:7946"`, `"10.0.0.1:7946"`)
	contains(t, strings.Join(run(t, Options{Nodes: []string{"sa=d"}}).Warnings, ""), "update it yourself", `"d:7946"`)
	contains(t, tree(t)["a/edge.yaml"], "10.0.0.1", "voters: 4")
}

func TestRenewalChangesOnlyOurCertificates(t *testing.T) {
	create(t, Options{Nodes: three})
	other := tree(t)
	create(t, Options{Nodes: three})
	for _, name := range []string{"c/edge.pem", "c/edge.key"} {
		edit(t, name, tree(t)[name], other[name])
	}
	before := tree(t)
	later := time.Now().AddDate(3, 0, 0)
	report, err := Run(Options{Dir: "prod", Renew: true}, later)
	must(t, err)
	changedSince(t, before, "a/edge.pem", "b/edge.pem", "init.json")
	verify(t, "a", later)
	contains(t, strings.Join(report.Warnings, ""), "c/edge.pem is from another CA")
}

func TestRepeatingAnInterruptedRunCompletesIt(t *testing.T) {
	tier.Full(t) // it syncs thousands of files
	o := Options{Dir: "prod", Nodes: three}
	for _, adding := range []bool{false, true} {
		for written, total := 0, 1; written < total; written++ {
			t.Chdir(t.TempDir())
			if adding {
				run(t, Options{Nodes: three[:2]})
				edit(t, "a/edge.yaml", "capacity: 100", "capacity: 7")
			}
			g, err := plan(o, time.Now())
			must(t, err)
			total = len(g.dir.pending)
			g.dir.pending = g.dir.pending[:written]
			must(t, g.dir.commit())
			run(t, o)
			formCluster(t, "a", "b", "c")
		}
	}
}

func TestSimultaneousRunsDoNotMix(t *testing.T) {
	t.Chdir(t.TempDir())
	g, err := plan(Options{Dir: "prod", Nodes: three}, time.Now())
	must(t, err)
	run(t, Options{Nodes: three})
	before := tree(t)
	if g.dir.commit() == nil {
		t.Error("the slower run succeeded")
	}
	changedSince(t, before)
}

func FuzzHost(f *testing.F) {
	for _, text := range []string{"Edge.example.", "[2001:db8::1]", "203.0.113.7", "../a", strings.Repeat("a.", 99)} {
		f.Add(text)
	}
	f.Fuzz(func(t *testing.T, text string) {
		host, err := parseHost(text)
		if err != nil {
			return
		}
		n := node{Host: host}
		u, err := url.Parse(Settings{}.url(n))
		must(t, err)
		again, _ := parseHost(u.Hostname())
		if again != host || !filepath.IsLocal(host) || shellWord(host) != host || !config.IsLabel(n.name()) {
			t.Errorf("%q is the host %q with the name %q", text, host, n.name())
		}
	})
}
