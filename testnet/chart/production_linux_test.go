package chart

import (
	"errors"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
)

// production are the settings that the manual recommends, and that the last release's chart needs
// to set gossip.voters.
const production = "--set=config.compatibility_level=2,config.api.require_token=true,resources.limits.memory=384Mi,maxMemory=auto"

// install installs three pods with the production settings.
func (r *release) install() {
	r.Helper()
	_, err := r.helm(3, 0, production)
	r.must(err)
	r.awaitMembers(3, 3)
}

// uninstall also deletes the data.
func (r *release) uninstall() {
	r.Helper()
	r.sh("helm uninstall openclaw --wait; kubectl delete pvc -l app.kubernetes.io/instance=openclaw")
}

// manual returns the block of commands on the page Kubernetes that contains some text.
func manual(t *testing.T, text string) string {
	t.Helper()
	page, err := os.ReadFile("../../cmd/openclaw-edge/docs/operations/kubernetes.md")
	for _, block := range regexp.MustCompile("(?s)```sh\n(.*?)```").FindAllStringSubmatch(string(page), -1) {
		if strings.Contains(block[1], text) {
			return block[1]
		}
	}
	t.Fatalf("the page has no command with %q: %v", text, err)
	return ""
}

// upgrade changes some values, keeps the others, and waits.
func (r *release) upgrade(values string) {
	r.Helper()
	r.sh("helm upgrade openclaw $1 --reuse-values --set $2 --wait", r.chart, values)
}

func (r *release) noCallFailed(during string) {
	r.Helper()
	for _, c := range r.customers {
		if failures := c.newFailures(); len(failures) > 0 {
			r.Errorf("%d calls failed during %s:\n%v", len(failures), during, errors.Join(failures...))
		}
	}
}

func TestKubernetesFailsNoCallInUpgradesAndScaling(t *testing.T) {
	old := released.Binary(t, released.Last) // outside the namespaces, because a build may need the network
	if !isolate(t) {
		return
	}
	oldChart := chartOf(t, released.Last)
	r := newRelease(t, map[string]string{newImage: binary, oldImage: old})
	chart := r.chart
	r.chart, r.image = oldChart, oldImage
	r.install()
	stop := r.serveCustomers()
	r.settle(3, 3)
	for _, c := range r.customers {
		c.newFailures() // Helm does not wait for kube-proxy
	}

	r.chart = chart
	r.upgrade("image=" + newImage)
	r.settle(3, 3)
	r.noCallFailed("an upgrade")

	pods := r.pods(3)
	r.sh("kubectl rollout restart statefulset openclaw-edge; kubectl rollout status statefulset openclaw-edge --timeout 5m")
	r.settle(3, 3)
	r.noCallFailed("a rolling restart")
	if r.pods(3) == pods {
		t.Error("no pod has restarted")
	}

	for _, replicas := range []int{5, 3} {
		r.upgrade(fmt.Sprint("replicas=", replicas))
		r.settle(replicas, replicas)
		stop()
		r.noCallFailed(fmt.Sprint("scaling to ", replicas))
		r.checkLedgers(replicas)
		stop = r.serveCustomers() // on new connections, which also reach the pods that stop next
	}

	r.upgrade("config.gossip.voters=1")
	r.eventually("members shows the number, and names no pod on which it differs", func() error { // as a script would, it asks one pod
		out, err := r.exec(0, "members")
		if !strings.Contains(string(out), "gossip.voters is 1") || strings.Contains(string(out), "differs") {
			return fmt.Errorf("%s", out)
		}
		return err
	})
	r.upgrade("replicas=1")
	r.upgrade("config.gossip.voters=null")
	r.settle(1, 1)
	stop()
	r.noCallFailed("scaling to 1")
	r.checkLedgers(1)
}

func TestKubernetesRestoresABackup(t *testing.T) {
	if !isolate(t) {
		return
	}
	r := newRelease(t, map[string]string{newImage: binary})
	r.install()
	stop := r.serveCustomers()
	r.settle(3, 3)
	stop()
	r.checkLedgers(3)

	r.sh(manual(t, "backup -"))
	r.uninstall()
	r.install()
	r.sh(manual(t, "restore -")) // which would refuse a cluster that has data
	r.checkLedgers(3)

	for _, c := range r.customers {
		if c.strict && c.ledger > 0 {
			c.ledger-- // so it repeats its last take, which must not be charged again
		}
	}
	stop = r.serveCustomers()
	r.settle(3, 3)
	stop()
	r.checkLedgers(3)
}

func TestKubernetesRepairsPodsThatCannotStart(t *testing.T) {
	if !isolate(t) {
		return
	}
	r := newRelease(t, map[string]string{newImage: binary})
	const wrongImage = "image=localhost/openclaw-edge:typo"
	for i, fault := range []struct{ values, status string }{
		{wrongImage, "ImagePull"},
		{"secret=missing", "CreateContainerConfigError"},
		{"resources.requests.memory=8Mi,resources.limits.memory=8Mi", "OOMKilled|CrashLoopBackOff"},
	} {
		if i > 0 {
			r.uninstall()
		}
		_, err := r.helm(3, 0, production, "--wait=false", "--set", fault.values)
		r.must(err)
		r.await("the pods fail with "+fault.status, fmt.Sprintf(`kubectl get pods | tee /dev/stderr | grep -cE '%s' | grep -x 3`, fault.status))

		notes, err := r.helm(3, 0, production, "--wait=false")
		r.must(err)
		repair := regexp.MustCompile(`.*kubectl .* delete pod.*`).FindString(notes)
		if repair == "" {
			t.Fatalf("Helm gives no command:\n%s", notes)
		}
		// The notes say to repeat it, for a pod that is between two crashes.
		r.await("the pods are ready", repair+"\nkubectl wait --for jsonpath={.status.readyReplicas}=3 statefulset/openclaw-edge --timeout 20s")
		r.awaitMembers(3, 3)
	}

	// A rollout that is stuck at its first pod leaves two that are outdated, but ready.
	ready := r.pods(2)
	_, err := r.helm(3, 0, production, "--wait=false", "--set", wrongImage+",checks.config=false")
	r.must(err)
	r.await("the last pod fails", "kubectl get pod openclaw-edge-2 | grep ImagePull")
	r.sh(manual(t, "delete pod"))
	if r.pods(2) != ready {
		t.Error("the manual's command has deleted ready pods")
	}
	_, err = r.helm(3, 0, production, "--wait=false")
	r.must(err)
	r.await("the rollout ends", manual(t, "delete pod")+"kubectl rollout status statefulset openclaw-edge --timeout 20s")
	r.awaitMembers(3, 3)
}
