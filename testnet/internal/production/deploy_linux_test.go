package production_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

const deployedLimits = `/^limits:/a\  - {name: quota, key: org, capacity: 1000000, window: lifetime}
/^limits:/a\  - {name: strict, key: org, capacity: 1000000, window: lifetime, strict: true}
/^limits:/i keys: {org: {header: X-Org}}`

var allHosts = slices.Concat(production.Nodes, production.Spares)

// operator edits a directory and deploys it, while a caller takes tokens and keeps a ledger.
type operator struct {
	*fleet
	random  *rand.Rand
	nodes   []string
	version int
	step    map[string]int // of each rotation; 0 if none is under way
	retired []string       // API tokens

	needsRestart bool     // since the last successful deployment
	changed      []string // the rotations and lists that have changed since then

	mu     sync.Mutex // guards the rest, and is held during a take
	client *client.Client
	ledger map[string]int
}

// newOperator starts a cluster with a caller, which runs until finish.
func newOperator(t *testing.T, seed uint64) (o *operator, finish func()) {
	tier.Full(t)
	c := production.Start(t, production.Options{RoundTrip: distance, Edit: deployedLimits, Memory: 256 << 20})
	o = &operator{
		fleet: &fleet{c, t}, random: rand.New(rand.NewPCG(seed, 0)), nodes: slices.Clone(production.Nodes), version: 1,
		step: map[string]int{}, ledger: map[string]int{},
	}
	o.Await("ssh " + nearest + " openclaw-edge take strict first")
	o.configureCaller()
	ctx, cancel := context.WithCancel(t.Context())
	var caller sync.WaitGroup
	caller.Go(func() {
		for ctx.Err() == nil && !t.Failed() {
			o.take("quota")
			o.take("strict")
			time.Sleep(50 * time.Millisecond)
		}
	})
	t.Cleanup(func() {
		cancel()
		caller.Wait()
		o.client.Close()
	})
	return o, func() {
		cancel()
		caller.Wait()
		t.Log("the ledger: ", o.ledger)
		o.checkLedger()
	}
}

// configureCaller gives the caller the directory's token and CA, and the URLs of all machines.
func (o *operator) configureCaller() {
	a := accessFromLaptop(o.Cluster)
	var urls []string
	for _, host := range allHosts {
		urls = append(urls, "https://"+host+":8080")
	}
	next, err := client.New(client.Config{Nodes: urls, Token: a.token, Transport: a.transport, OnFailure: client.FailClosed, Timeout: 20 * time.Second})
	must(o.t, err)
	o.mu.Lock()
	defer o.mu.Unlock()
	if o.client != nil {
		o.client.Close()
	}
	o.client = next
}

func (o *operator) take(limit string) {
	o.mu.Lock()
	defer o.mu.Unlock()
	began := time.Now()
	if d, err := o.client.Decide(context.Background(), client.Request{Limit: limit, Key: "acme"}); err != nil || !d.Allowed || d.Degraded {
		o.t.Errorf("%s: a take of %s: %+v, %v", began.Format(time.TimeOnly), limit, d, err)
		return
	}
	o.ledger[limit]++
}

func (o *operator) checkLedger() {
	for _, host := range o.nodes {
		for limit, want := range o.ledger {
			used := 0
			for end := time.Now().Add(10 * time.Second); used != want && time.Now().Before(end); {
				used = (&customers{fleet: o.fleet}).export(host, limit)["acme"]
			}
			if used != want {
				o.t.Errorf("%s has counted %d for %s, and the ledger %d", host, used, limit, want)
			}
		}
	}
}

// edit applies a script to a file of a random node, which it finds in $file, and runs init.
func (o *operator) edit(name, script string) {
	o.Run(fmt.Sprintf("file=production/%s/%s; %s; openclaw-edge init production", o.nodes[o.random.IntN(len(o.nodes))], name, script))
}

var keySteps = []string{`openclaw-edge keygen >> $file`, `sed -i '1h;1d;$G' $file`, `sed -i '$d' $file`}

// change makes a random change. As the manual says, it deploys each step of a rotation before the next.
func (o *operator) change() string {
	kinds := []string{"limit", "setting", "variable", "renewal", "nothing", "token", "key", "CA", "nodes", "nodes"}
	kinds = slices.DeleteFunc(kinds, func(kind string) bool {
		issues := kind == "renewal" || kind == "nodes" // callers must trust the CA first
		return slices.Contains(o.changed, kind) || issues && slices.Contains(o.changed, "CA")
	})
	kind := kinds[o.random.IntN(len(kinds))]
	step := o.step[kind]
	switch kind {
	case "limit":
		o.version++
		o.edit("edge.yaml", fmt.Sprintf("sed -i 's/^version: [0-9]*/version: %d/; s/^    capacity: [0-9]*/    capacity: 10%[1]d/' $file", o.version))
	case "setting":
		o.edit("edge.yaml", fmt.Sprintf("sed -i 's/^trusted_proxies:.*/trusted_proxies: [10.1.0.%d]/' $file", 1+o.random.IntN(250)))
	case "variable":
		o.edit("environment", "echo NOTE=1 >> $file")
	case "renewal":
		o.Run("openclaw-edge init production --renew")
	case "nothing":
		o.Run("openclaw-edge init production")
	case "token":
		old := o.Run(`sed -n 's/^OPENCLAW_API_TOKEN=\(.*\),.*/\1/p' production/` + o.nodes[0] + "/environment")
		o.retired = append(o.retired, strings.Fields(old)...)
		add := fmt.Sprintf("sed -i 's/^OPENCLAW_API_TOKEN=.*/&,token-%020d/' $file", o.random.Uint64())
		o.edit("environment", []string{add, `sed -i 's/^OPENCLAW_API_TOKEN=.*,/OPENCLAW_API_TOKEN=/' $file`}[step%2])
	case "key":
		o.edit("gossip.key", keySteps[step%3])
	case "CA":
		o.Run("openclaw-edge init production " + []string{"--new-ca", "--renew", "--retire-ca"}[step%3])
	case "nodes":
		o.changeNodes()
	}
	o.step[kind]++
	o.needsRestart = o.needsRestart || slices.Contains([]string{"setting", "variable", "token", "nodes"}, kind)
	if slices.Contains([]string{"token", "key", "CA", "nodes"}, kind) {
		o.changed = append(o.changed, kind)
	}
	return kind
}

// changeNodes adds and removes nodes in one run, and leaves at least three. A returning machine
// gets new files.
func (o *operator) changeNodes() {
	spares := slices.DeleteFunc(slices.Clone(allHosts), func(host string) bool { return slices.Contains(o.nodes, host) })
	added := spares[:o.random.IntN(len(spares)+1)]
	o.random.Shuffle(len(o.nodes), func(i, j int) { o.nodes[i], o.nodes[j] = o.nodes[j], o.nodes[i] })
	removed := o.random.IntN(1 + min(len(o.nodes), len(o.nodes)+len(added)-3))
	command := "openclaw-edge init production"
	for _, host := range added {
		o.Run(fmt.Sprintf("rm -rf production/%s; ssh %[1]s 'find /etc/openclaw-edge /var/lib/openclaw-edge -mindepth 1 -delete'", host))
		command += fmt.Sprintf(" r%s=%s", host[5:6], host)
	}
	for _, host := range o.nodes[:removed] {
		command += " --remove " + host
	}
	o.t.Log(command)
	o.Run(command)
	o.nodes = slices.Concat(o.nodes[removed:], added)
}

// deployBadly runs deploy.sh with a fault.
func (o *operator) deployBadly() string {
	host := o.nodes[o.random.IntN(len(o.nodes))]
	script := []string{
		fmt.Sprintf("touch %s.down; production/deploy.sh || true; rm %[1]s.down", host),
		fmt.Sprintf("timeout -s KILL %.1f production/deploy.sh || true", 0.2+12*o.random.Float64()*o.random.Float64()),
	}[o.random.IntN(2)]
	o.Run(script)
	return script
}

func (o *operator) processes() string {
	return o.Run("for host in " + strings.Join(o.nodes, " ") + "; do ssh $host cat /run/openclaw-edge.pid || true; done")
}

// checkDeployed compares the machines, and what their nodes do, with the directory.
func (o *operator) checkDeployed() {
	a := accessFromLaptop(o.Cluster)
	for _, host := range allHosts {
		if !slices.Contains(o.nodes, host) {
			o.Run("! ssh " + host + " systemctl is-active openclaw-edge")
			continue
		}
		o.Run(fmt.Sprintf("diff -r -x '.*' -x install.sh production/%s %[1]s/etc/openclaw-edge", host))
		o.Run(fmt.Sprintf("openssl s_client -connect %s:8080 | openssl x509 | cmp - production/%[1]s/edge.pem", host))
		o.Run(fmt.Sprintf(`[ "$(ssh %s 'tr "\0" "\n" </run/proc/$(cat /run/openclaw-edge.pid)/environ' | grep ^OPENCLAW_API_TOKEN)" = "$(grep ^OPENCLAW_API_TOKEN production/%[1]s/environment)" ]`, host))
		const request = "curl -s -w 'status %%{http_code}' --cacert production/ca.pem -H 'Authorization: Bearer %s' https://%s:8080/v1/limits"
		o.Run(fmt.Sprintf(request, a.token, host), "status 200", fmt.Sprintf(`"version":%d,`, o.version))
		for _, token := range o.retired {
			o.Run(fmt.Sprintf(request, token, host), "status 401")
		}
		o.Run("! ssh " + host + " openclaw-edge status -o json | grep -E 'restart_pending|config_rejected|other_key'")
	}
	o.Await("ssh "+o.nodes[0]+" 'openclaw-edge status && openclaw-edge members'", fmt.Sprintf("%d voters; gossip.voters is %[1]d", len(o.nodes)))
}

// After a successful deployment, every machine runs the directory's files. No deployment fails a
// take, or loses one.
func TestDeploymentsMakeTheMachinesMatchTheDirectory(t *testing.T) {
	for _, seed := range seeds.List(t, 2) { // not in parallel, because the nodes run in real time
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			o, finish := newOperator(t, seed)
			for round := 0; round < 6 && !t.Failed(); round++ {
				before := o.processes()
				for range 1 + o.random.IntN(3) {
					t.Log(time.Now().Format(time.TimeOnly), o.change())
					if o.random.IntN(2) == 0 {
						t.Log(time.Now().Format(time.TimeOnly), o.deployBadly())
					}
				}
				o.Run("production/deploy.sh" + []string{"", " --user admin"}[o.random.IntN(2)])
				o.checkDeployed()
				if !o.needsRestart && o.processes() != before {
					t.Error("a node has restarted without need")
				}
				o.configureCaller()
				o.needsRestart, o.changed = false, nil
			}
			finish()
		})
	}
}

func TestADeploymentShowsItsEffectAndDestroysDataOnlyByName(t *testing.T) {
	o, finish := newOperator(t, 1)
	o.Await("ssh " + nearest + " openclaw-edge take quota first")
	finish()
	o.edit("edge.yaml", "sed -i 's/^version: 1/version: 2/; s/name: quota,/name: renamed,/' $file")
	o.Run("! production/deploy.sh", "limit quota: removed", "usage", "no machine was changed")
	o.edit("edge.yaml", "echo 'discard: [quota]' >> $file")
	o.Run("production/deploy.sh --check", "limit quota: removed", "limit renamed: added")
	o.Run("! ssh " + nearest + " grep renamed /etc/openclaw-edge/edge.yaml")
	o.Run("production/deploy.sh", "limit quota: removed")
	o.version = 2
	o.checkDeployed()
}

func TestAMissedGossipKeyIsReportedAndCaughtUp(t *testing.T) {
	o, finish := newOperator(t, 1)
	o.edit("gossip.key", keySteps[0])
	o.Run("production/deploy.sh --skip edge-3.example", "Skipped")
	o.Await("! ssh "+nearest+" openclaw-edge status", "but not on edge-3.example")
	o.edit("gossip.key", keySteps[1])
	o.Run("! production/deploy.sh --skip edge-3.example --overwrite", "would cut this node off")
	o.Run("production/deploy.sh --skip edge-3.example --force")
	o.edit("gossip.key", keySteps[2])
	o.Run("production/deploy.sh --skip edge-3.example")
	o.Await("! ssh edge-3.example openclaw-edge health --ready")
	o.Run("production/deploy.sh")
	o.checkDeployed()
	finish()
}

func TestOldMachinesStopOnlyOnceTheNewOnesHaveTheData(t *testing.T) {
	o, finish := newOperator(t, 1)
	for _, host := range production.Spares {
		o.Cut(host, production.Nodes...)
	}
	o.Run("openclaw-edge init production a=edge-4.example b=edge-5.example c=edge-6.example --remove "+strings.Join(production.Nodes, ","), "give callers")
	o.Run("! production/deploy.sh --overwrite", "the node was not stopped")
	o.Heal()
	o.nodes = production.Spares
	o.Run("production/deploy.sh")
	o.checkDeployed()
	o.Run("touch edge-1.example.down; production/deploy.sh; openclaw-edge init production; production/deploy.sh")
	finish()
}
