package setup

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// The node runs while the file "running" exists, and does not start with the word "broken" in its environment.
var machinePrograms = map[string]string{
	"chgrp": "",
	"sleep": "",
	"systemctl": `echo "systemctl $1" >>$MACHINE/log
		case $1 in enable | restart) rm -f $MACHINE/running; ! grep -q broken $MACHINE/etc/environment && touch $MACHINE/running;; esac`,
	"openclaw-edge": `case $1 in
		health) test -e $MACHINE/running;;
		check) ! grep -q unknown "$2";;
		members) cat $MACHINE/members;;
		*) echo "$1" >>$MACHINE/log;;
		esac`,
}

// machine stands in for that of node a. Package production runs the script beside real nodes.
type machine struct {
	t    *testing.T
	root string
}

func newMachine(t *testing.T) *machine {
	tier.Tool(t, "sha256sum")
	m := &machine{t, t.TempDir()}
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

// follow runs the commands for node a, and expects an error with the text failure, if any, and those actions of the service.
func (m *machine) follow(report Report, force, failure, actions string) {
	m.t.Helper()
	printed := commandsForA.FindStringSubmatch(report.Text)
	before := m.read("etc/[a-z]*")
	m.write("log", "")
	script := "mkdir -p $MACHINE/etc/.new; cp " + printed[1] + " $MACHINE/etc/.new; sh $MACHINE/etc/.new/install.sh " + printed[2] + " " + force
	cmd := exec.CommandContext(m.t.Context(), tier.Tool(m.t, "sh"), "-ec", script)
	cmd.Env = []string{"MACHINE=" + m.root, "PATH=" + m.root + "/bin:" + os.Getenv("PATH")}
	out, err := cmd.CombinedOutput()
	if (err != nil) != (failure != "") || !strings.Contains(string(out), failure) {
		m.t.Errorf("got %v: %s\nwant %q", err, out, failure)
	}
	if got := strings.Join(strings.Fields(m.read("log")), " "); got != actions {
		m.t.Errorf("the actions are %q, want %q", got, actions)
	}
	if err != nil && m.read("etc/[a-z]*") != before || m.read("etc/.new/*") != "" {
		m.t.Error("the script has left changes")
	}
}

func started(t *testing.T) (*machine, Report) {
	m, first := newMachine(t), create(t, Options{Nodes: three})
	m.follow(first, "", "", "systemctl enable")
	return m, first
}

func TestAFirstStartCanBeRepeatedButNotFromAnotherDirectory(t *testing.T) {
	m, first := started(t)
	contains(t, m.read("etc/.replaced/*/edge.yaml"), "sample")
	m.follow(first, "", "", "systemctl enable")
	m.follow(create(t, Options{Nodes: three}), "", "another directory", "")
}

func TestAnEditOnTheMachineIsNotLost(t *testing.T) {
	m, _ := started(t)
	m.write("etc/edge.yaml", m.read("etc/edge.yaml")+"# at night\n")
	m.follow(run(t, Options{Renew: true}), "", "", "reload")
	edit(t, "b/edge.yaml", "version: 1", "version: 2")
	report := run(t, Options{})
	m.follow(report, "", "edge.yaml was edited", "")
	m.follow(report, "force", "", "reload")
	contains(t, m.read("etc/.replaced/*/edge.yaml"), "at night")
}

func TestAnEditThatInitHasNotSeenCanBeReplaced(t *testing.T) {
	m, first := newMachine(t), create(t, Options{Nodes: three})
	edit(t, "a/environment", "#OPENCLAW_GRPC", "OPENCLAW_GRPC")
	m.follow(first, "", "", "systemctl enable")
	edit(t, "a/environment", "8081", "8082")
	m.follow(run(t, Options{}), "", "", "systemctl restart")
}

func TestAMachineThatHasMissedAStepRefuses(t *testing.T) {
	m, all := started(t)
	old, next := tree(t)["a/gossip.key"], newKey()
	put(t, "a/gossip.key", old+next)
	run(t, Options{})
	m.follow(run(t, Options{Renew: true}), "", "missed a change of gossip.key", "")
	put(t, "a/gossip.key", next+old)
	m.follow(run(t, Options{}), "", "missed a change of edge.pem", "")
	m.follow(all, "", "cut this node off", "")
	put(t, "a/gossip.key", old+next)
	run(t, Options{})
	m.follow(all, "", "", "systemctl restart")
}

func TestATokenCannotSkipItsFirstStep(t *testing.T) {
	m, _ := started(t)
	old := token(tree(t)[clientFile], apiTokenEnv)
	edit(t, "a/environment", old, old+","+newToken)
	run(t, Options{})
	edit(t, "a/environment", old+",", "")
	m.follow(run(t, Options{}), "", "would reject all callers", "")

	m, _ = started(t)
	for _, host := range []string{"a", "b", "c"} {
		edit(t, host+"/environment", token(tree(t)[clientFile], apiTokenEnv), newToken)
	}
	m.follow(run(t, Options{}), "", "", "systemctl restart") // a leaked token, replaced on purpose
}

func TestAnInterruptedDeploymentIsCompletedOrDropped(t *testing.T) {
	m, all := started(t)
	good := tree(t)["a/environment"]
	put(t, "a/environment", good+"WITHDRAWN=1\n")
	run(t, Options{})
	m.write("etc/.new/environment", tree(t)["a/environment"])
	put(t, "a/environment", good)
	run(t, Options{})
	report := run(t, Options{Renew: true})
	m.follow(report, "", "environment is not the latest", "")
	m.follow(report, "", "", "reload")

	m.write("etc/.restart", "")
	m.follow(all, "", "", "systemctl restart")
	m.follow(all, "", "", "systemctl enable")
}

func TestARolloutStopsBeforeItCostsTheMajority(t *testing.T) {
	m, all := started(t)
	good := tree(t)
	put(t, "a/environment", good["a/environment"]+"OPENCLAW_LOG_LEVEL=broken\n")
	report := run(t, Options{})
	m.write("members", `{"members": [{"state": "alive", "voter": true}, {"state": "unreachable",`+"\n"+`"voter": true}]}`)
	m.follow(report, "", "a voter is unreachable", "")
	m.write("members", `{"members": [{"state": "alive", "voter": true}, {"state": "unreachable", "voter": false}]}`)
	m.follow(report, "", "runs with the previous ones", "systemctl restart systemctl reset-failed systemctl restart")
	put(t, "a/edge.yaml", good["a/edge.yaml"]+"# unknown to an older release\n")
	m.follow(all, "", "rejects the files", "")
}
