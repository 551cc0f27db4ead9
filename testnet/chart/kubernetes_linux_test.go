package chart

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
)

const (
	newImage = "localhost/openclaw-edge:new"
	oldImage = "localhost/openclaw-edge:old"
)

// release is an installation of the chart, with customers that use it all the time.
type release struct {
	*kubernetes
	chart, image string
	config       string // YAML fields besides gossip
	departed     int    // members that have lost their votes, and wait for gossip.forget_after
	customers    []*customer
	charged      atomic.Int64 // strict takes
}

func newRelease(t *testing.T, images map[string]string) *release {
	t.Helper()
	chart, err := filepath.Abs(folder)
	if err != nil {
		t.Fatal(err)
	}
	r := &release{kubernetes: startKubernetes(t, images), chart: chart, image: newImage, config: limits + "]", customers: newCustomers()}
	t.Cleanup(func() {
		if t.Failed() {
			events, _ := r.try("kubectl get pods; kubectl events --types Warning")
			t.Logf("%s\nthe pods have logged:\n%s", events, r.warnings())
		}
	})
	return r
}

// chartOf returns the directory of a release's chart.
func chartOf(t *testing.T, commit string) string {
	t.Helper()
	return released.Source(t, commit) + "/cmd/openclaw-edge/deploy/chart"
}

func podName(i int) string { return fmt.Sprint("openclaw-edge-", i) }

func (r *release) warnings() string {
	logs, _ := r.try("grep -hE 'level=(WARN|ERROR)|(^|stderr F )openclaw-edge:' openclaw-edge-[0-9]*.log") // grep fails if there are none
	return logs
}

// helm installs or upgrades the release, and waits for it. voters may be 0, for no setting.
func (r *release) helm(replicas, voters int, flags ...string) (string, error) {
	gossip := "{}"
	if voters > 0 {
		gossip = fmt.Sprintf("{voters: %d}", voters)
	}
	values := fmt.Sprintf("{image: %q, replicas: %d, config: {gossip: %s, %s}}", r.image, replicas, gossip, r.config)
	return r.try(`echo "$1" >values.yaml; shift; helm upgrade --install --wait openclaw -f values.yaml "$@"`, append([]string{values, r.chart}, flags...)...)
}

// deploy runs helm, and waits until the pods are a cluster of that size, and have served customers.
func (r *release) deploy(replicas, voters int) {
	r.Helper()
	_, err := r.helm(replicas, voters)
	r.must(err)
	r.settle(replicas, voters)
}

func (r *release) awaitMembers(replicas, voters int) {
	r.Helper()
	r.eventually(fmt.Sprint("there are ", replicas, " pods"), func() error {
		_, err := r.try(`test "$(kubectl get pods -l app.kubernetes.io/name=openclaw-edge -o name | wc -l)" = $1`, fmt.Sprint(replicas))
		return err
	})
	for i := range replicas {
		r.eventually("the pods agree on their members", func() error { return r.hasMembers(i, replicas, voters) })
	}
	if restarts := r.sh("kubectl get pods -o 'jsonpath={..restartCount}'"); strings.Trim(restarts, "0 ") != "" {
		r.Errorf("containers have been restarted: %s", restarts)
	}
}

func (r *release) settle(replicas, voters int) {
	r.Helper()
	r.awaitMembers(replicas, voters)
	before := r.charged.Load()
	r.eventually("customers are served", func() error {
		if replicas > 0 && r.charged.Load() < before+10 {
			return context.DeadlineExceeded
		}
		return nil
	})
	r.Logf("%d replicas, %d voters: %d takes so far", replicas, voters, r.charged.Load())
}

func (r *release) exec(pod int, words ...string) ([]byte, error) {
	args := []string{"exec", podName(pod), "--", "openclaw-edge"}
	return exec.CommandContext(r.Context(), "kubectl", append(args, words...)...).CombinedOutput()
}

type member struct {
	State string
	Voter bool
}

var voting, departed = member{"alive", true}, member{"unreachable", false}

func (r *release) hasMembers(pod, count, voters int) error {
	var cluster struct {
		WantedVoters int `json:"wanted_voters"`
		Members      []member
	}
	out, err := r.exec(pod, "members", "-o", "json")
	if err != nil || json.Unmarshal(out, &cluster) != nil {
		return fmt.Errorf("pod %d: %w", pod, errors.Join(err, errors.New(string(out))))
	}
	got := map[member]int{departed: 0}
	for _, m := range cluster.Members {
		got[m]++
	}
	if cluster.WantedVoters != voters || !maps.Equal(got, map[member]int{voting: count, departed: r.departed}) {
		return fmt.Errorf("pod %d: %s", pod, out)
	}
	return nil
}

// pods identifies the first pods' current runs.
func (r *release) pods(count int) (ids string) {
	for i := range count {
		ids += r.sh("kubectl get pod openclaw-edge-$1 -o jsonpath={.metadata.uid}", fmt.Sprint(i))
	}
	return ids
}

// refuses expects an upgrade to fail with a message, and to change nothing.
func (r *release) refuses(replicas, voters int, message string) {
	r.Helper()
	const state = "kubectl get configmap/openclaw-edge statefulset/openclaw-edge -o 'jsonpath={.items[0].data}{.items[1].spec}'"
	before := r.sh(state)
	out, err := r.helm(replicas, voters)
	if err == nil || !strings.Contains(out, message) || r.sh(state) != before {
		r.Fatalf("the upgrade must fail with %q and change nothing: %v\n%s", message, err, out)
	}
}

func TestKubernetesInstallsAndUpgrades(t *testing.T) {
	if !isolate(t) {
		return
	}
	r := newRelease(t, map[string]string{newImage: binary})
	r.serveCustomers()
	r.deploy(3, 3)
	pods := r.pods(3)

	r.config = "version: 2, " + limits + ", {name: added, key: ip, capacity: 5, refil_rate: 1}]"
	r.refuses(3, 3, "refil_rate")
	r.config = strings.Replace(r.config, "refil_", "refill_", 1)
	r.refuses(1, 1, "First lower config.gossip.voters")
	r.deploy(3, 3)
	r.eventually("the new limit applies", func() error {
		_, err := r.exec(2, "take", "added", "203.0.113.7")
		return err
	})
	if r.pods(3) != pods {
		t.Error("a new limit has restarted pods")
	}
}

func skipUnlessLong(t *testing.T) {
	t.Helper()
	if os.Getenv("OPENCLAW_LONG") == "" {
		t.Skip("it takes minutes; set OPENCLAW_LONG=1")
	}
}

func TestKubernetesScalesByTheManual(t *testing.T) {
	skipUnlessLong(t)
	if !isolate(t) {
		return
	}
	r := newRelease(t, map[string]string{newImage: binary})
	r.serveCustomers()
	r.deploy(3, 3)
	three, one := r.pods(3), r.pods(1)
	r.deploy(5, 5)
	r.deploy(5, 3)
	r.deploy(3, 3)
	if r.pods(3) != three {
		t.Error("scaling has restarted other pods")
	}
	r.deploy(3, 1)
	r.deploy(1, 1)
	r.deploy(5, 5) // on the old volumes
	if r.pods(1) != one {
		t.Error("scaling has restarted the first pod")
	}
	if logs := r.warnings(); strings.Contains(logs, "restart to apply") || strings.Contains(logs, "forget") {
		t.Error("scaling has logged false advice")
	}
	r.deploy(0, 5)
	r.refuses(1, 1, "only with 3 replicas")
	r.departed = 2 // the others have restarted, so they no longer know that these two stopped cleanly
	r.deploy(3, 3)
	r.deploy(0, 3)
	r.departed = 3
	r.deploy(2, 2)
	r.departed = 2
	r.deploy(3, 3) // the third gets its vote back, while packets for the departed wait for ARP

	const evict = `echo '{"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": "'$1'"}}' |
		kubectl create --raw /api/v1/namespaces/default/pods/$1/eviction -f -`
	three = r.pods(3)
	r.eventually("a pod is evicted", func() error {
		_, err := r.try(evict, "openclaw-edge-1")
		return err
	})
	if out, _ := r.try(evict, "openclaw-edge-2"); !strings.Contains(out, "disruption budget") {
		t.Errorf("a second eviction: %s", out)
	}
	r.sh(`while [ "$(kubectl get pods -o 'jsonpath={.items[*].metadata.uid}' | tr -d ' ')" = $1 ]; do sleep 1; done`, three)
	r.settle(3, 3)

	r.sh("kubectl delete statefulset openclaw-edge --cascade=orphan")
	_, err := r.helm(3, 3, "--set", "volumeClaim.resources.requests.storage=2Gi")
	r.must(err)
	r.settle(3, 3)

	r.sh("helm uninstall openclaw --wait")
	r.settle(0, 3)
	r.deploy(3, 3)
}

func TestKubernetesUpgradesFromARelease(t *testing.T) {
	skipUnlessLong(t)
	old := released.Binary(t, released.Last) // outside the namespaces, because a build may need the network
	if !isolate(t) {
		return
	}
	oldChart := chartOf(t, released.Last)
	r := newRelease(t, map[string]string{newImage: binary, oldImage: old})
	chart := r.chart
	r.chart, r.image = oldChart, oldImage
	r.serveCustomers()
	r.deploy(3, 0)

	r.chart, r.image = chart, newImage
	r.refuses(3, 0, "set config.api.require_token")
	r.config += ", api: {require_token: false}"
	_, err := r.helm(3, 0)
	r.must(err)
	r.settle(3, 3)
	r.config += ", legacy_headers: true" // restarts the pods
	r.deploy(3, 3)
}

// The manual's steps for kubectl apply, with a certificate that names only the Service.
func TestKubernetesAppliesTemplatesWithTLS(t *testing.T) {
	skipUnlessLong(t)
	if !isolate(t) {
		return
	}
	r := newRelease(t, map[string]string{newImage: binary})
	r.sh(`openssl req -new -x509 -key api.key -subj /CN=edge -addext subjectAltName=DNS:openclaw-edge -out edge.crt
		kubectl create secret tls edge-tls --cert edge.crt --key api.key
		kubectl create secret generic edge-keys --from-literal GOSSIP_KEY=$($1 keygen) --from-literal OPENCLAW_API_TOKEN=$(openssl rand -hex 32)`, binary)
	apply := func(config string) error {
		_, err := r.try(`echo "{image: $3, secret: edge-keys, files: edge-tls, config: {api: {require_token: true}, tls: {cert: tls.crt, key: tls.key}, $2}}" >values.yaml
			helm template openclaw $1 -f values.yaml -s templates/check.yaml | kubectl apply -f - -o name | grep ^job >job
			kubectl wait --for condition=complete --timeout 20s $(cat job)
			helm template openclaw $1 -f values.yaml | kubectl apply -f -`, r.chart, config, newImage)
		return err
	}
	r.must(apply("gossip: {voters: 3}"))
	r.eventually("members works", func() error { return r.hasMembers(0, 3, 3) })
	if apply("gossip: {votres: 5}") == nil {
		t.Error("a typo was applied")
	}
	r.must(apply("gossip: {voters: 5}"))
	r.eventually("the change applies", func() error { return r.hasMembers(0, 3, 5) })
}
