package setup

import (
	"crypto/x509"
	"fmt"
	"os"
	"strings"
	"testing"
)

func put(t *testing.T, name, text string) {
	t.Helper()
	must(t, os.WriteFile("prod/"+name, []byte(text), 0o600))
}

// bundle returns a file of CAs with a comment.
func bundle(t *testing.T, comment string) string { return comment + "\n" + tree(t)[caFile] }

// warns runs init, and expects exactly these warnings.
func warns(t *testing.T, want ...string) Report {
	t.Helper()
	report := run(t, Options{})
	contains(t, strings.Join(report.Warnings, "\n"), want...)
	if len(report.Warnings) != len(want) {
		t.Errorf("got %q, want %q", report.Warnings, want)
	}
	return report
}

func TestAReturningNodeBringsNoStaleFile(t *testing.T) {
	create(t, Options{Nodes: three})
	edit(t, "a/edge.yaml", "edge.key", "edge.key, client_ca: clients.pem")
	put(t, "a/clients.pem", bundle(t, "old"))
	run(t, Options{Remove: []string{"b"}})
	edit(t, "a/edge.yaml", "capacity: 100", "capacity: 7")
	edit(t, "a/edge.yaml", "version: 1", "version: 3")
	put(t, "a/clients.pem", bundle(t, "new"))
	run(t, Options{})
	for _, name := range []string{"b/edge.yaml", "b/clients.pem"} {
		refuses(t, Options{Nodes: []string{"us=b"}}, name+" differs")
		must(t, os.Remove("prod/"+name))
	}
	run(t, Options{Nodes: []string{"us=b"}})
	warns(t)
	contains(t, tree(t)["b/edge.yaml"], "capacity: 7")
	contains(t, tree(t)["b/clients.pem"], "new")
}

func TestAnEditThatCustomersWillNoticeWarns(t *testing.T) {
	create(t, Options{Nodes: three})
	for i, c := range []struct {
		old, next string
		warnings  []string
	}{
		{"limits:", "limits:\n  - {name: monthly, capacity: 1000, window: month}", nil},
		{"capacity: 1000,", "capacity: 2000,", nil},
		{"capacity: 100 ", "capacity: 50 ", []string{"limit per-ip: capacity falls from 100 to 50"}},
		{"name: monthly", "name: per-month", []string{"monthly"}},
	} {
		edit(t, "a/edge.yaml", fmt.Sprint("version: ", i+1), fmt.Sprint("version: ", i+2))
		edit(t, "a/edge.yaml", c.old, c.next)
		warns(t, c.warnings...)
	}
}

func TestTheSampleOfTheLastReleaseIsRecognized(t *testing.T) {
	create(t, Options{Nodes: three})
	for _, name := range []string{stateFile, "a/edge.yaml", "b/edge.yaml", "c/edge.yaml"} {
		edit(t, name, ", backup: {capacity: 5, refill_rate: 5/m}", "")
	}
	edit(t, "a/edge.yaml", "capacity: 100 ", "capacity: 50 ")
	warns(t, "if the nodes already run")
}

func TestHarmfulEditsDoNotSpread(t *testing.T) {
	t.Setenv(redisPasswordEnv, "hunter2")
	create(t, Options{Settings: Settings{RedisURL: "redis://redis.example"}, Nodes: three})
	t.Setenv(redisPasswordEnv, "") // later runs lack it
	edit(t, "a/edge.yaml", "capacity: 100", "capacity: 7")
	warns(t, "if the nodes already run")
	edit(t, "b/edge.yaml", "capacity: 7", "capacity: 8")
	refuses(t, Options{}, "set version: 2")
	edit(t, "b/edge.yaml", "version: 1", "version: 2")
	warns(t)
	good := tree(t)["a/edge.yaml"]
	for _, c := range []struct{ old, next, want string }{
		{"version: 2", "version: 1", "older"},
		{`"prod-`, `"other-`, "renaming"},
		{"gossip.key", "other.key", "keys_file"},
		{"voters: 3", "voters: 1", "gossip.voters"},
		{"voters: 3", "voters: 5", "gossip.voters"},
		{`, "c:7946"`, "", "gossip.join"},
	} {
		edit(t, "a/edge.yaml", c.old, c.next)
		refuses(t, Options{}, c.want)
		put(t, "a/edge.yaml", good)
	}
	for _, host := range []string{"a", "b", "c"} {
		edit(t, host+"/edge.yaml", `"prod-`, `"other-`)
	}
	warns(t, "renaming")
	warns(t)
}

func TestNamedFilesFollowTheConfig(t *testing.T) {
	create(t, Options{Nodes: three})
	edit(t, "b/edge.yaml", "edge.key", "edge.key, client_ca: ./clients.pem")
	warns(t, "a/clients.pem is missing", "b/clients.pem is missing", "c/clients.pem is missing")
	for _, host := range []string{"b", "c"} {
		put(t, host+"/clients.pem", bundle(t, "from "+host))
		warns(t)
		contains(t, tree(t)[deployFile], " a/clients.pem", " b/clients.pem", " c/clients.pem")
		contains(t, tree(t)["a/clients.pem"], "from "+host)
	}
	put(t, "a/clients.pem", bundle(t, "one"))
	put(t, "b/clients.pem", bundle(t, "another"))
	before := tree(t)
	warns(t, "prod/a/clients.pem, prod/b/clients.pem")
	changedSince(t, before, stateFile)
	edit(t, "b/edge.yaml", "./clients.pem", "sub/clients.pem")
	warns(t, "sub/clients.pem")
}

func TestANodesOwnKeyIsDeployedButNotShared(t *testing.T) {
	create(t, Options{Nodes: three})
	edit(t, "a/edge.yaml", "edge.key", "own.key")
	put(t, "a/own.key", "secret")
	warns(t, "b/own.key is missing", "c/own.key is missing")
	contains(t, tree(t)["a/install.sh"], digest("secret")+" own.key")
}

func TestCommandsCanPresentTheNodesCertificate(t *testing.T) {
	create(t, Options{Nodes: three})
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(tree(t)["a/ca.pem"]))
	cert, err := x509.ParseCertificate(decodePEM(tree(t)["a/edge.pem"]))
	must(t, err)
	_, err = cert.Verify(x509.VerifyOptions{Roots: roots, KeyUsages: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth}})
	must(t, err)
}

func TestACallersTokenThatNodesRejectWarns(t *testing.T) {
	create(t, Options{Nodes: three})
	before := tree(t)
	for _, c := range [][2]string{{clientFile, "API_TOKEN="}, {"monitoring/" + adminTokenFile, ""}} {
		name, prefix := c[0], c[1]
		edit(t, name, prefix, prefix+"hunter2")
		if strings.Contains(strings.Join(warns(t, name).Warnings, ""), "hunter2") {
			t.Error("the warning has a secret")
		}
		put(t, name, before[name])
	}
}

func TestAConfigThatOnlyAnEarlierReleaseAcceptsMustBeCorrected(t *testing.T) {
	for _, c := range []struct{ valid, rejected, message string }{
		{"refill_rate: 10/m", "refill_rate: 10/ms", "10/ms"},
		{"TOKEN, require_token: true}", "TOKEN}", "api.require_token"},
	} {
		create(t, Options{Nodes: three})
		valid := tree(t)["a/edge.yaml"]
		for _, name := range []string{"a/edge.yaml", "b/edge.yaml", "c/edge.yaml", stateFile} { // as that release has left them
			edit(t, name, c.valid, c.rejected)
		}
		refuses(t, Options{}, c.message)
		put(t, "b/edge.yaml", strings.Replace(valid, "version: 1", "version: 2", 1))
		run(t, Options{})
		formCluster(t, "a", "b", "c")
	}
}
