package setup

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// The node runs while the file "running" exists, and does not start with the word "broken" in its
// environment. A new value of trusted_proxies needs a restart. Other responses are files.
var machinePrograms = map[string]string{
	"chgrp": "",
	"sleep": "",
	"systemctl": `case $1 in is-active) [ ! -e $MACHINE/is-active ] || sh $MACHINE/is-active; exit;; esac
		case $1 in reset-failed) exit;; show) exec cat $MACHINE/started;; enable) [ ! -e $MACHINE/running ] || exit 0;; esac
		echo "$1" >>$MACHINE/log; rm -f $MACHINE/running
		case $1 in enable | start | restart) ! grep -q broken $MACHINE/etc/environment $MACHINE/etc/edge.yaml && cp $MACHINE/etc/edge.yaml $MACHINE/running;; esac`,
	"openclaw-edge": `case $1 in
		health) test -e $MACHINE/running;;
		check) [ "$3" != --against ] || exec sh $MACHINE/against
			if [ $2 = --peers ]; then cat $MACHINE/peers-$(case $3 in .*) echo new;; *) echo old;; esac); else ! grep -q unknown "$2"; fi;;
		members | status) cat $MACHINE/$1;;
		reload) echo reload >>$MACHINE/log
			[ "$(grep ^trusted $MACHINE/running)" = "$(grep ^trusted $MACHINE/etc/edge.yaml)" ] || echo some changes need a restart;;
		esac`,
}

// machine stands in for that of node a. Package production runs the script beside real nodes.
type machine struct {
	t    *testing.T
	root string

	isRestartDue bool // so a rollback changes the files
}

func newMachine(t *testing.T) *machine {
	tier.Tool(t, "sha256sum")
	tier.Tool(t, "flock")
	m := &machine{t: t, root: t.TempDir()}
	for name, script := range machinePrograms {
		m.write("bin/"+name, "#!/bin/sh\n"+script+"\n")
	}
	m.write("etc/edge.yaml", "the package's sample")
	return m
}

func (m *machine) write(name, text string) {
	must(m.t, os.MkdirAll(filepath.Dir(filepath.Join(m.root, name)), 0o700))
	must(m.t, os.WriteFile(filepath.Join(m.root, name), []byte(text), 0o700))
}

func (m *machine) read(pattern string) (text string) {
	names, _ := filepath.Glob(filepath.Join(m.root, pattern))
	for _, name := range names {
		content, _ := os.ReadFile(name)
		text += string(content)
	}
	return text
}

var commandsForA = regexp.MustCompile(`rsync -c (.*) root@a:.*\n.* (\w+)\n`)

// follow runs the last commands for node a in a report, followed by a word. It expects an error
// with the text failure, if any, and those actions of the service.
func (m *machine) follow(report Report, word, failure, actions string) {
	m.t.Helper()
	all := commandsForA.FindAllStringSubmatch(report.Text, -1)
	printed := all[len(all)-1]
	before := m.read("etc/[a-z]*")
	m.write("log", "")
	script := "mkdir -p $MACHINE/etc/.new; cp " + printed[1] + " $MACHINE/etc/.new; sh $MACHINE/etc/.new/install.sh " + printed[2] + " " + word
	cmd := exec.CommandContext(m.t.Context(), tier.Tool(m.t, "sh"), "-ec", script)
	cmd.Env = []string{"MACHINE=" + m.root, "PATH=" + m.root + "/bin:" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if (err != nil) != (failure != "") || !strings.Contains(string(out), failure) {
		m.t.Errorf("got %v: %s\nwant %q", err, out, failure)
	}
	if got := strings.Join(slices.Compact(strings.Fields(m.read("log"))), " "); got != actions {
		m.t.Errorf("the actions are %q, want %q", got, actions)
	}
	mayChange := err == nil || strings.Contains(string(out), "the node was not") || m.isRestartDue
	if !mayChange && m.read("etc/[a-z]*") != before || m.read("etc/.new/*") != "" {
		m.t.Error("the script has left changes")
	}
}

// only makes a report whose commands copy some files, as those of 5f0db28 did.
func only(file, action string) Report {
	return Report{Text: "rsync -c prod/a/" + file + " prod/a/install.sh root@a:\nssh " + action + "\n"}
}

func started(t *testing.T) (*machine, Report) {
	m, first := newMachine(t), create(t, Options{Nodes: three})
	m.follow(first, "", "", "stop enable")
	return m, first
}

func TestACheckShowsTheEffectOfAnEditAndStopsAtARejection(t *testing.T) {
	m, _ := started(t)
	edit(t, "a/edge.yaml", "version: 1", "version: 2")
	run(t, Options{})
	check := Report{Text: "rsync -c prod/a/* root@a:\nssh check\n"}

	m.write("against", "echo 'Compared with version 1 on a:'; echo '  1 key loses credits'; exit 1")
	m.follow(check, "", "1 key loses credits\n", "")
	m.follow(check, "", "because the cluster would reject edge.yaml", "")
	m.follow(check, "force", "", "")
	m.write("against", "echo 'Compared with version 1 on a:'")
	m.follow(check, "", "", "")
	m.write("against", "echo '--against: open auto: no such file or directory' >&2; exit 1") // as 270fc67 does
	m.follow(check, "", "", "")
}

func TestAFirstStartCanBeRepeatedButNotFromAnotherDirectory(t *testing.T) {
	m, first := started(t)
	contains(t, m.read("etc/.replaced/*/edge.yaml"), "sample")
	m.follow(first, "", "", "reload")
	m.follow(first, "overwite", "only overwrite or force", "")
	other := create(t, Options{Nodes: three})
	m.follow(other, "overwrite", "another directory", "")
	must(t, os.Remove(m.root+"/etc/"+revisionFile)) // as an earlier release leaves it
	m.follow(other, "overwrite", "another directory", "")
}

func TestANodeThatIsStoppingIsNotTakenForAHungOne(t *testing.T) {
	m, all := started(t)
	must(t, os.Remove(m.root+"/running"))
	m.write("is-active", "echo active")
	m.follow(all, "", "does not respond", "")
	m.write("is-active", "echo active; rm $0")
	m.follow(all, "", "", "enable")
}

func TestAnOutdatedCopyOfTheDirectoryIsRefused(t *testing.T) {
	m, all := started(t)
	outdated := tree(t)
	m.follow(run(t, Options{Renew: true}), "", "", "reload")
	for name, text := range outdated {
		put(t, name, text)
	}
	m.follow(all, "overwrite", "a newer copy", "")
	edit(t, "a/edge.yaml", "version: 1", "version: 2")
	m.follow(run(t, Options{}), "overwrite", "a newer copy", "")
}

func TestTheMachineChoosesBetweenReloadAndRestart(t *testing.T) {
	m, all := started(t)
	for _, c := range [][3]string{
		{"a/edge.yaml", "trusted_proxies: [10.0.0.5]", "reload restart reload"},
		{"a/edge.yaml", "# a comment", "reload"},
		{"a/environment", "NOTE=1", "restart reload"},
		{"b/named", "one", "reload"},
		{"a/edge.yaml", `persist: {redis: {url: "redis://redis.example", password_file: named}}`, "restart reload"},
		{"b/named", "", "restart reload"},
	} {
		put(t, c[0], tree(t)[c[0]]+c[1]+"\n")
		run(t, Options{})
		run(t, Options{})
		m.follow(all, "", "", c[2])
		m.follow(all, "", "", "reload")
		if m.read("etc/"+revisionFile) != tree(t)["a/"+revisionFile] {
			t.Errorf("%s: the machine lacks the revision", c[1])
		}
	}
	m.follow(only("edge.pem", "restart"), "", "", "restart")
	m.write("started", "Mon 2001-01-01 00:00:00 UTC") // before the files were written
	m.follow(all, "", "", "restart")
	m.write("started", "Thu 2099-01-01 00:00:00 UTC")
	m.follow(all, "", "", "reload")
}

func TestAnEditOnTheMachineIsNotLost(t *testing.T) {
	m, _ := started(t)
	m.write("etc/edge.yaml", m.read("etc/edge.yaml")+"# at night\n")
	run(t, Options{Renew: true})
	m.follow(only("edge.pem", "reload"), "", "", "reload")
	edit(t, "b/edge.yaml", "version: 1", "version: 2")
	report := run(t, Options{})
	m.follow(report, "", "edge.yaml was edited", "")
	m.follow(report, "overwrite", "", "reload")
	contains(t, m.read("etc/.replaced/*/edge.yaml"), "at night")
	m.write("etc/edge.yaml", "# again\n")
	m.follow(report, "force", "", "reload")
}

func TestConflictingEditsAreNotDeployed(t *testing.T) {
	m, _ := started(t)
	edit(t, "a/edge.yaml", "capacity: 100", "capacity: 7")
	edit(t, "b/edge.yaml", "capacity: 100", "capacity: 8")
	report := run(t, Options{})
	m.follow(report, "overwrite", "other edits", "")
	m.follow(report, "force", "", "reload")
	m.follow(run(t, Options{Renew: true}), "", "", "reload")
}

func TestAnEditThatInitHasNotSeenCanBeReplaced(t *testing.T) {
	m, first := newMachine(t), create(t, Options{Nodes: three})
	edit(t, "a/environment", "#OPENCLAW_GRPC", "OPENCLAW_GRPC")
	m.follow(first, "", "", "stop enable")
	edit(t, "a/environment", "8081", "8082")
	m.follow(run(t, Options{}), "", "", "restart reload")
}

func TestAMachineThatHasMissedAStepNeedsItsPeersConsent(t *testing.T) {
	m, all := started(t)
	old, next := tree(t)["a/gossip.key"], newKey()
	put(t, "a/gossip.key", old+next)
	run(t, Options{Renew: true})
	m.follow(only("edge.pem", "reload"), "", "missed a change of gossip.key", "")
	put(t, "a/gossip.key", next+old)
	run(t, Options{})
	respond := func(name, results string) {
		text := "peer a:7946 accepts these\n" // the node itself
		for i, result := range strings.Fields(results) {
			text += fmt.Sprintf("peer %d:7946 %s these\n", i, result)
		}
		m.write(name, text)
	}
	for _, c := range [][2]string{{"", ""}, {"rejects rejects", "accepts accepts"}, {"accepts rejects", "rejects accepts"}, {"rejects", "rejects"}} {
		respond("peers-new", c[0])
		respond("peers-old", c[1])
		m.follow(all, "overwrite", "cut this node off", "")
	}
	respond("peers-new", "accepts accepts rejects")
	respond("peers-old", "rejects rejects accepts")
	m.follow(all, "", "", "reload")
}

func TestACertificateWaitsForItsCA(t *testing.T) {
	m, all := started(t)
	run(t, Options{NewCA: true})
	run(t, Options{Renew: true})
	m.write("status", "revision 2 of init's directory runs on b")
	m.follow(all, "overwrite", "never deployed", "")
	m.write("status", "revision 3 of init's directory runs on b")
	m.follow(all, "", "", "reload")
}

func TestATokenCannotSkipItsFirstStep(t *testing.T) {
	m, _ := started(t)
	old := token(tree(t)[clientFile], apiTokenEnv)
	edit(t, "a/environment", old, old+","+newToken)
	run(t, Options{})
	edit(t, "a/environment", old+",", "")
	m.follow(run(t, Options{}), "overwrite", "would reject all callers", "")

	m, _ = started(t)
	for _, host := range []string{"a", "b", "c"} {
		edit(t, host+"/environment", token(tree(t)[clientFile], apiTokenEnv), newToken)
	}
	m.follow(run(t, Options{}), "", "", "restart reload") // a leaked token, replaced on purpose
}

func TestAnInterruptedDeploymentIsCompletedOrDropped(t *testing.T) {
	m, all := started(t)
	good := tree(t)["a/environment"]
	put(t, "a/environment", good+"WITHDRAWN=1\n")
	run(t, Options{})
	m.write("etc/.new/environment", tree(t)["a/environment"])
	put(t, "a/environment", good)
	run(t, Options{Renew: true})
	m.follow(only("edge.pem", "reload"), "", "environment is not the latest", "")
	m.follow(all, "", "", "reload")

	m.write("etc/.replaced/then/environment", good)
	for _, marker := range []string{"", m.root + "/etc/.replaced/then\n"} {
		m.write("etc/.restart", marker)
		m.follow(all, "", "", "restart")
		m.follow(all, "", "", "reload")
	}
}

const (
	twoOfThree   = `{"members": [{"state": "alive", "voter": true}, {"state": "unreachable",` + "\n" + `"voter": true}], "spare_voters": 0}`
	threeOfThree = `{"members": [{"voter": true}, {"voter": true}, {"voter": true}, {"state": "unreachable", "voter": false}], "spare_voters": 1}`
)

func TestARolloutStopsBeforeItCostsTheMajority(t *testing.T) {
	m, all := started(t)
	good := tree(t)
	put(t, "a/environment", good["a/environment"]+"OPENCLAW_LOG_LEVEL=broken\n")
	report := run(t, Options{})
	for _, members := range []string{twoOfThree, strings.Replace(threeOfThree, ": 1}", ": 0}", 1)} {
		m.write("members", members)
		m.follow(report, "overwrite", "could cost the majority", "")
	}
	must(t, os.Remove(m.root+"/etc/environment"))
	m.follow(report, "", "could cost the majority", "")
	m.write("etc/environment", good["a/environment"])
	m.write("members", threeOfThree)
	m.write("status", `{"findings": [{"id": "not_ready"}]}`)
	m.follow(report, "", "could cost the majority", "")
	m.write("status", "")
	m.follow(report, "", "runs with the previous ones", "restart")
	put(t, "a/edge.yaml", good["a/edge.yaml"]+"# unknown to an older release\n")
	m.follow(all, "", "rejects the files", "")
}

func TestAPostponedRestartCanStillBeRolledBack(t *testing.T) {
	m, all := started(t)
	good := m.read("etc/[a-z]*")
	put(t, "a/edge.yaml", tree(t)["a/edge.yaml"]+"trusted_proxies: [10.0.0.5] # broken\n")
	run(t, Options{})
	m.write("members", twoOfThree)
	m.follow(all, "", "the node was not restarted", "reload")
	m.write("members", threeOfThree)
	m.isRestartDue = true
	m.follow(all, "", "runs with the previous ones", "reload restart")
	if m.read("etc/[a-z]*") != good {
		t.Error("the previous files are not back")
	}
}

func TestARemovedNodeStopsOnlyOnceTheOthersHaveItsData(t *testing.T) {
	m, _ := started(t)
	m.follow(only("edge.yaml", "stop"), "force", "belongs to the cluster", "")
	run(t, Options{Remove: []string{"a"}})
	frozen := tree(t)["a/environment"] + tree(t)["a/install.sh"]
	put(t, "b/environment", tree(t)["b/environment"]+"SECRET=later\n")
	report := run(t, Options{})
	if tree(t)["a/environment"]+tree(t)["a/install.sh"] != frozen {
		t.Error("a removed node gets later changes")
	}
	const b, c = `{"node": "b", "state": "alive", "lag_ms": 3, "voter": true}`, `{"node": "c", "state": "alive", "lag_ms": 0.5, "voter": true}`
	for _, change := range [][2]string{{`"c"`, `"cc"`}, {"alive", "unreachable"}, {"0.5", "2000"}, {"true", "false"}, {"true", `true, "no_log": true`}, {"true", `true, "syncing": true`}} {
		m.write("members", b+strings.Replace(c, change[0], change[1], 1))
		m.follow(report, "overwrite", "not stopped, because c is", "reload")
	}
	m.write("members", b+c)
	for _, status := range []string{`{"id": "data_incomplete", "reported_by": ["b"]}`, `{"node": "b", "reason": "no_response"}`} {
		m.write("status", status)
		m.follow(report, "", "not stopped, because b is", "reload")
	}
	m.write("status", `{"id": "revision_differs", "reported_by": ["b"]}`)
	m.follow(report, "", "", "reload disable")
	contains(t, m.read("etc/edge.yaml"), "voters: 2")
	m.follow(report, "", "", "disable")

	must(t, os.Remove(m.root+"/etc/.removed")) // it had crashed instead
	m.write("members", b)
	m.follow(report, "", "not stopped, because c is", "start")
	m.write("etc/environment", tree(t)["b/environment"]) // the machine has got another name
	m.follow(report, "force", "", "")

	must(t, os.RemoveAll("prod/a"))
	if text := run(t, Options{}).Text; strings.Contains(text, "root@a") {
		t.Error("a machine that is gone is still deployed:", text)
	}
}

func TestDeployRejectsTyposAndEditsThatInitHasNotSeen(t *testing.T) {
	m := newMachine(t)
	create(t, Options{Nodes: three})
	for _, name := range []string{"ssh", "rsync"} {
		m.write("bin/"+name, "#!/bin/sh\necho \"$@\" >>$MACHINE/log\n")
	}
	deploy := func(args string) string {
		m.write("log", "")
		cmd := exec.CommandContext(t.Context(), "prod/"+deployFile, strings.Fields(args)...)
		cmd.Env = []string{"MACHINE=" + m.root, "PATH=" + m.root + "/bin:" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		if err != nil && m.read("log") != "" {
			t.Errorf("%s has failed after %s", args, m.read("log"))
		}
		return string(out) + m.read("log")
	}
	for args, want := range map[string]string{
		"--skip d": "none of a b c", "--skip": "needs a value", "force": "unknown argument", "--help": "--no-stop",
		"--user=ann --skip A,b --overwrite": "ann@c sudo sh /etc/openclaw-edge/.new/install.sh start overwrite\n",
	} {
		contains(t, deploy(args), want)
	}
	if out := deploy("--skip b"); strings.Contains(out, "@b") || strings.Contains(out, "prometheus") {
		t.Error("a skipped machine, or monitoring, was deployed:", out)
	}
	contains(t, run(t, Options{Monitor: "m", NewCA: true}).Text, "alerts to m.", "This replaces")
	contains(t, run(t, Options{}).Text, "No file has changed")
	contains(t, deploy(""), "root@m sh /etc/prometheus/.new/install.sh alerts\n")
	put(t, "monitoring/prometheus.yml", "bogus: [")
	contains(t, deploy(""), "prometheus.yml has changed")
	edit(t, "b/edge.yaml", "version: 1", "version: 2")
	contains(t, deploy(""), "b/edge.yaml has changed")
}

// Whichever machines reject the files, deploy.sh names all of them, and changes no machine.
func TestDeployChangesNoMachineUnlessAllAcceptTheFiles(t *testing.T) {
	m := newMachine(t)
	create(t, Options{Nodes: three})
	m.write("bin/rsync", "#!/bin/sh\n")
	m.write("bin/ssh", `#!/bin/sh
		while [ "$1" = -o ]; do shift 2; done
		case $4 in check) ! grep "${1#*@} rejects" $MACHINE/errors;; start) echo "$1" >>$MACHINE/log;; esac`)
	for _, rejecting := range []string{"", "a", "c", "b c"} {
		var errors []string
		for host := range strings.FieldsSeq(rejecting) {
			errors = append(errors, host+" rejects")
		}
		m.write("errors", strings.Join(errors, "\n"))
		m.write("log", "")
		cmd := exec.CommandContext(t.Context(), "prod/"+deployFile)
		cmd.Env = []string{"MACHINE=" + m.root, "PATH=" + m.root + "/bin:" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		contains(t, string(out), errors...)
		if accepted := rejecting == ""; (err == nil) != accepted || (m.read("log") != "") != accepted {
			t.Errorf("with errors on %q, deploy.sh has changed %q: %v\n%s", rejecting, m.read("log"), err, out)
		}
	}
}

func TestACheckInstallsNothing(t *testing.T) {
	m, _ := started(t)
	before := m.read("etc/[a-z]*")
	edit(t, "a/edge.yaml", "version: 1", "version: 2")
	run(t, Options{})
	m.follow(only("edge.yaml", "check"), "", "", "")
	edit(t, "a/edge.yaml", "version: 2", "version: 3 # unknown to this machine's release")
	run(t, Options{})
	m.follow(only("edge.yaml", "check"), "", "rejects the files", "")
	if m.read("etc/[a-z]*") != before {
		t.Error("a check has installed files")
	}
}
