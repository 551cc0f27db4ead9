package setup

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"
)

const newToken = "hunter2-0123456789abcdef"

// deploys expects that the last run has recorded new versions of the same files for three nodes, and so
// made a new revision. With want "", it expects neither.
func deploys(t *testing.T, want string) {
	t.Helper()
	var now state
	must(t, json.Unmarshal([]byte(tree(t)[stateFile]), &now))
	for _, n := range now.Nodes[:3] {
		var got []string
		for _, name := range nodeFiles(n, now.Config) {
			versions := now.History[name]
			if len(versions) > 0 && !beforeLastRun.isLatest(name, versions[len(versions)-1]) {
				got = append(got, path.Base(name))
			}
		}
		isRevised := slices.Contains(got, revisionFile)
		got = slices.DeleteFunc(got, func(name string) bool { return name == revisionFile })
		if strings.Join(got, " ") != want || isRevised != (want != "" || beforeLastRun[n.file(revisionFile)] == nil) {
			t.Errorf("%s gets %q, want %q; a new revision: %t", n.Host, got, want, isRevised)
		}
	}
}

// asReleased removes from the state what 57bd7ac does not record.
func asReleased(t *testing.T) {
	var s state
	must(t, json.Unmarshal([]byte(tree(t)[stateFile]), &s))
	for _, key := range []string{environmentFile, gossipKeyFile, caState} {
		delete(s.Files, key)
	}
	for _, n := range s.Nodes {
		must(t, os.Remove("prod/"+n.file(revisionFile)))
	}
	put(t, stateFile, state{Settings: s.Settings, Nodes: s.Nodes, Config: s.Config, Files: s.Files}.encode())
}

func newKey() string { return base64.StdEncoding.EncodeToString(random()) + "\n" }

func TestATokenRotatesInTwoSteps(t *testing.T) {
	for variable, callers := range map[string]string{apiTokenEnv: clientFile, adminTokenEnv: "monitoring/" + adminTokenFile} {
		create(t, Options{Nodes: three})
		before := tree(t)
		old := token(before["a/environment"], variable)
		edit(t, "b/environment", old, newToken)
		refuses(t, Options{}, variable+"=OLD,NEW")
		edit(t, "b/environment", newToken, old+","+newToken)
		warns(t)
		deploys(t, "environment")
		contains(t, tree(t)[callers], newToken)
		contains(t, tree(t)["c/environment"], old+","+newToken, "NODE=c\n")

		edit(t, "c/environment", ","+newToken, "") // the wrong one
		refuses(t, Options{}, "reject their callers")
		edit(t, "c/environment", old, newToken)
		warns(t)
		deploys(t, "environment")
		formCluster(t, "a", "b", "c")
		if strings.Contains(tree(t)["a/environment"]+tree(t)[callers], old) {
			t.Error("the old token remains")
		}
		warns(t)
		deploys(t, "")
	}
}

func TestCallersGetATokenWithItsEscapes(t *testing.T) {
	create(t, Options{Nodes: three})
	old := token(tree(t)["a/environment"], apiTokenEnv)
	edit(t, "b/environment", old, `"`+old+","+newToken+`\$x"`)
	warns(t)
	contains(t, tree(t)[clientFile], apiTokenEnv+`="`+newToken+`\$x"`+"\n")
}

func TestALeakedTokenCanBeReplacedAtOnce(t *testing.T) {
	create(t, Options{Nodes: three})
	old := token(tree(t)[clientFile], apiTokenEnv)
	for _, host := range []string{"a", "b", "c"} {
		edit(t, host+"/environment", old, newToken)
	}
	warns(t, "reject their callers")
	deploys(t, "environment")
	formCluster(t, "a", "b", "c")
}

func TestAnEnvironmentIsValidatedAndKeepsItsOwnLines(t *testing.T) {
	create(t, Options{Nodes: three})
	good := tree(t)["a/environment"]
	api, admin := token(good, apiTokenEnv), token(good, adminTokenEnv)
	for text, want := range map[string]string{
		strings.Replace(good, api, api+",hunter2", 1):  "at least 16",
		strings.Replace(good, api, api+","+admin, 1):   "the same token",
		good + "export REDIS_PASSWORD=hunter2\n":       "expected NAME=VALUE",
		strings.Replace(good, apiTokenEnv, "TOKEN", 1): "reject their callers",
		tree(t)["b/environment"]:                       "the name of node b",
	} {
		put(t, "a/environment", text)
		refuses(t, Options{}, want)
	}
	put(t, "a/environment", good+"REDIS_PASSWORD=one\n")
	edit(t, "b/environment", "#OPENCLAW_GRPC", "OPENCLAW_GRPC")
	refuses(t, Options{}, "different edits")
	edit(t, "b/environment", "OPENCLAW_GRPC", "#OPENCLAW_GRPC")
	edit(t, "b/environment", "HTTP=0.0.0.0:8080\n", "HTTP=10.0.0.2:8080\nOPENCLAW_REDIS=10.0.0.2:6379\n")
	put(t, "a/environment", "\ufeff"+strings.ReplaceAll(good+"REDIS_PASSWORD=one", "\n", "\r\n"))
	warns(t)
	deploys(t, "environment")
	contains(t, tree(t)["b/environment"], "10.0.0.2:8080", "10.0.0.2:6379", "\nREDIS_PASSWORD=one\n")
	if want := strings.NewReplacer("=a\n", "=c\n", "=a:", "=c:", "=eu", "=ap").Replace(good) + "REDIS_PASSWORD=one\n"; tree(t)["c/environment"] != want {
		t.Errorf("got %q, want %q", tree(t)["c/environment"], want)
	}
}

func TestTheGossipKeyRotatesInThreeSteps(t *testing.T) {
	create(t, Options{Nodes: three})
	old, next := tree(t)["a/gossip.key"], newKey()
	for _, step := range [][2]string{{next + old, old + next}, {next, next + old}, {old, next}} {
		put(t, "b/gossip.key", step[0])
		refuses(t, Options{}, "would split")
		put(t, "b/gossip.key", "hunter2\n")
		refuses(t, Options{}, "b/gossip.key")
		put(t, "b/gossip.key", step[1])
		warns(t)
		deploys(t, "gossip.key")
	}
	run(t, Options{Nodes: []string{"sa=d"}})
	if tree(t)["d/gossip.key"] != next {
		t.Error("a new node gets the retired key")
	}
}

func TestAListIsValidatedAndNeedsAVersion(t *testing.T) {
	create(t, Options{Nodes: three})
	put(t, "a/bots.txt", "192.0.2.0/24\n")
	edit(t, "a/edge.yaml", "limits:\n", "networks: {bots: {file: bots.txt}}\nlimits:\n  - {name: site, key: ip, capacity: 9, refill_rate: 1, exempt: [bots]}\n")
	edit(t, "a/edge.yaml", "version: 1", "version: 2")
	warns(t)
	deploys(t, "bots.txt edge.yaml")
	put(t, "b/bots.txt", "<html>502 Bad Gateway</html>\n")
	refuses(t, Options{}, "b/bots.txt")
	put(t, "b/bots.txt", "198.51.100.0/24\n")
	refuses(t, Options{}, "set version: 3")
	edit(t, "c/edge.yaml", "version: 2", "version: 3")
	warns(t)
	deploys(t, "bots.txt edge.yaml")
	contains(t, tree(t)["a/bots.txt"], "198.51.100.0/24")
}

func TestOtherNamedFilesAreValidated(t *testing.T) {
	for section, deployed := range map[string]string{
		"jwt: {any_audience: true, jwks_file: named}":                            "",
		`persist: {redis: {url: "rediss://redis.example", tls: {ca: named}}}`:    "",
		`persist: {redis: {url: "redis://redis.example", password_file: named}}`: "named",
	} {
		create(t, Options{Nodes: three})
		put(t, "a/edge.yaml", tree(t)["a/edge.yaml"]+section+"\n")
		put(t, "a/named", "")
		refuses(t, Options{}, "a/named")
		if deployed != "" {
			put(t, "a/named", "one\n")
			run(t, Options{})
			put(t, "b/named", "two\n")
			run(t, Options{})
			deploys(t, deployed)
		}
	}
}

func TestTheCAIsReplacedInThreeSteps(t *testing.T) {
	create(t, Options{Nodes: three, Names: []string{"Limits.Example"}})
	old := tree(t)[caFile]
	refuses(t, Options{NewCA: true, Renew: true}, "three steps")
	report := run(t, Options{NewCA: true})
	deploys(t, "ca.pem")
	contains(t, report.Text, "MONITOR", "callers the new prod/ca.pem")
	run(t, Options{NewCA: true})
	deploys(t, "")
	refuses(t, Options{RetireCA: true}, "callers would reject")
	formCluster(t, "a", "b", "c")
	run(t, Options{Renew: true})
	deploys(t, "edge.pem")
	run(t, Options{RetireCA: true})
	deploys(t, "ca.pem")
	run(t, Options{Nodes: []string{"sa=d"}})
	formCluster(t, "a", "b", "c", "d")
	files := tree(t)
	for _, name := range caCopies([]node{{Host: "a"}, {Host: "d"}}) {
		if files[name] != files[caFile] || strings.Contains(files[name], old) {
			t.Error(name, "is outdated")
		}
	}
	hasName(t, "limits.example", "a", "d")
}

func hasName(t *testing.T, name string, hosts ...string) {
	t.Helper()
	for _, host := range hosts {
		cert, err := x509.ParseCertificate(decodePEM(tree(t)[host+"/edge.pem"]))
		must(t, err)
		must(t, cert.VerifyHostname(name))
	}
}

func TestACAThatCallersLackIssuesNothing(t *testing.T) {
	create(t, Options{Nodes: three})
	other := tree(t)
	create(t, Options{Nodes: three})
	put(t, caKeyFile, other[caKeyFile])
	put(t, caFile, tree(t)[caFile]+other[caFile])
	refuses(t, Options{Renew: true}, "callers would reject")
	warns(t)
	deploys(t, "ca.pem")
	run(t, Options{Renew: true})
	deploys(t, "edge.pem")
}

func TestANameIsAddedToExistingCertificates(t *testing.T) {
	create(t, Options{Nodes: three})
	refuses(t, Options{Names: []string{"https://limits.example"}}, "--cert-name")
	run(t, Options{Names: []string{"203.0.113.9"}})
	deploys(t, "edge.pem")
	hasName(t, "203.0.113.9", "a", "b", "c")
	formCluster(t, "a", "b", "c")
	run(t, Options{Names: []string{"203.0.113.9"}})
	deploys(t, "")
}

func TestAReleasedDirectoryDeploysNoSecretUntilItIsEdited(t *testing.T) {
	create(t, Options{Nodes: three})
	asReleased(t)
	run(t, Options{Renew: true})
	deploys(t, "edge.pem")
	warns(t)
	deploys(t, "")
	put(t, "a/gossip.key", tree(t)["a/gossip.key"]+newKey())
	warns(t)
	deploys(t, "gossip.key")
}

func TestAReleasedDirectoryKeepsCopiesThatDiffer(t *testing.T) {
	create(t, Options{Nodes: three})
	asReleased(t)
	edit(t, "b/environment", "#OPENCLAW_GRPC", "OPENCLAW_GRPC")
	put(t, "b/gossip.key", newKey())
	for range 2 {
		warns(t, "b/environment", "b/gossip.key")
		deploys(t, "")
	}
	refuses(t, Options{Nodes: []string{"sa=d"}}, "gossip.key have different secrets")
	must(t, os.Remove("prod/b/gossip.key"))
	run(t, Options{Nodes: []string{"sa=d"}})
	formCluster(t, "a", "b", "c", "d")
}

func TestOnlyUneditedRulesAreRegenerated(t *testing.T) {
	create(t, Options{Nodes: three})
	const outdated, edited = "monitoring/rules/data.yml", "monitoring/rules/cluster.yml"
	before := tree(t)
	edit(t, stateFile, digest(before[outdated])+`",`+"\n", digest("groups: []")+`",`+"\n")
	put(t, outdated, "groups: []")
	put(t, edited, "groups: [] # mine")
	warns(t, edited)
	changedSince(t, before, stateFile, edited)

	asReleased(t)
	put(t, outdated, "groups: []")
	warns(t, edited, outdated)
}

// An operator's own queries may read the records of a file that is no longer shipped.
func TestRulesThatAreNoLongerShippedStayUntilTheyAreDeleted(t *testing.T) {
	create(t, Options{Nodes: three, Monitor: "m"})
	const retired, text = "monitoring/rules/retired.yml", "groups: []"
	put(t, retired, text)
	edit(t, stateFile, `"templates": {`, `"templates": {"`+retired+`": "`+digest(text)+`",`)
	run(t, Options{})
	contains(t, tree(t)[deployFile], digest(text)+" "+retired)

	must(t, os.Remove("prod/"+retired))
	run(t, Options{})
	if files := tree(t); files[retired] != "" || strings.Contains(files[deployFile], retired) {
		t.Errorf("%s is still deployed", retired)
	}
}

func TestALostDirectoryIsRecoveredFromTheMachines(t *testing.T) {
	create(t, Options{Nodes: []string{"ap=c", "eu=a", "us=b"}, Names: []string{"limits.example"}, Settings: Settings{Cluster: "main", MetricsPort: 9102}})
	before := tree(t)
	for _, name := range []string{stateFile, caKeyFile, caFile, clientFile, monitoringDir, ".gitignore"} {
		must(t, os.RemoveAll("prod/"+name))
	}
	must(t, os.Rename("prod/b", "b"))
	refuses(t, Options{}, "3 voters")
	must(t, os.Rename("b", "prod/b"))
	warns(t, "--new-ca")
	deploys(t, "")
	changedSince(t, before)
	refuses(t, Options{Renew: true}, "--new-ca")
	run(t, Options{NewCA: true})
	run(t, Options{Renew: true})
	run(t, Options{RetireCA: true, Nodes: []string{"sa=d"}})
	verify(t, "a", time.Now())
	hasName(t, "limits.example", "d")
	contains(t, tree(t)["d/edge.yaml"], `["c:7946", "a:7946", "b:7946", "d:7946"]`)
}

func TestAnExistingGitignoreGetsThePattern(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.Mkdir("prod", 0o700))
	put(t, ".gitignore", "*.log")
	run(t, Options{Nodes: three})
	warns(t)
	if got := tree(t)[".gitignore"]; got != "*.log\n# This directory holds secrets.\n*\n" {
		t.Errorf("got %q", got)
	}
}

func TestFilesWithWindowsLineEndsGetTheirLists(t *testing.T) {
	create(t, Options{Nodes: three})
	for _, name := range []string{"a/edge.yaml", "a/environment", clientFile, "monitoring/prometheus.yml", "monitoring/rules/data.yml"} {
		put(t, name, "\ufeff"+strings.ReplaceAll(tree(t)[name], "\n", "\r\n"))
	}
	if warnings := run(t, Options{Nodes: []string{"sa=d"}}).Warnings; warnings != nil {
		t.Error(warnings)
	}
	formCluster(t, "a", "b", "c", "d")
}

func TestAnotherNodesCertificateAndBrokenYAMLAreRejected(t *testing.T) {
	create(t, Options{Nodes: three})
	good := tree(t)
	edit(t, "monitoring/prometheus.yml", "global: {", "global: {{")
	refuses(t, Options{}, "prometheus.yml")
	put(t, "monitoring/prometheus.yml", good["monitoring/prometheus.yml"])
	put(t, "a/edge.pem", good["b/edge.pem"])
	put(t, "a/edge.key", good["b/edge.key"])
	refuses(t, Options{}, "not valid for a")
}
