// Package chart tests the Helm chart that is shipped. Most tests only render it with Helm's engine. Those named TestKubernetes install
// it on a real control plane. It is a module of its own, as Helm brings 400 packages with it.
//
// The cluster runs in namespaces of its own, and the tests change no setting of the machine. They use a real kubelet if the machine has cgroup v1,
// br_netfilter, containerd, runc, iptables and the CNI plugins. Otherwise a stand-in runs each pod's program, without kube-proxy or memory limits. Each
// test logs which one it uses. TESTNET_KUBELET=real or TESTNET_KUBELET=stand-in forces the choice.
package chart

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	core "k8s.io/api/core/v1"
)

const folder = "../../cmd/openclaw-edge/deploy/chart"

// binary is openclaw-edge, of testnet/test.sh or built now.
var binary string

func TestMain(m *testing.M) {
	os.Exit(func() int {
		dir := os.Getenv("TESTNET_BINARIES")
		if dir == "" {
			dir, _ = os.MkdirTemp("", "openclaw-chart-*")
			defer os.RemoveAll(dir)
			if out, err := exec.Command("go", "build", "-C", "../..", "-o", dir, "./cmd/openclaw-edge").CombinedOutput(); err != nil {
				panic(string(out))
			}
		}
		binary = filepath.Join(dir, "openclaw-edge")
		return m.Run()
	}())
}

func read(t *testing.T, text string) chartutil.Values {
	t.Helper()
	v, err := chartutil.ReadValues([]byte(text))
	if err != nil {
		t.Fatalf("%v\n%s", err, text)
	}
	return v
}

// check runs the command of the chart's Job, with the variables of the Job and of the image.
func check(t *testing.T, o objects) (string, error) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(file, []byte(o.config().Data["edge.yaml"]), 0o600); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), binary, "check", file)
	cmd.Env = []string{"GOSSIP_KEY=" + strings.Repeat("k", 43) + "=", "OPENCLAW_API_TOKEN=" + strings.Repeat("t", 32), "OPENCLAW_HTTP=:8080"}
	cmd.Env = append(cmd.Env, variables(o.job().Spec.Template.Spec.Containers[0], map[string]string{"status.podIP": "192.0.2.1"})...)
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// Kubernetes knows every field, and a node accepts the config.
func TestTheChartIsValid(t *testing.T) {
	all := map[string]string{
		"as it is": "",
		"all off":  "{publishNotReadyAddresses: false, volumeClaim: null, resources: null, prometheus: null, redis: null, pod: {volumes: null, containers: null}}",
		"all on": `
publishNotReadyAddresses: true
secret: mine
redis: {enabled: true}
pod: {nodeSelector: {disk: ssd}, priorityClassName: high}
prometheus: {monitor: true, rules: true, labels: {release: prometheus}}
config: {trusted_proxies: [10.0.0.0/8], limits: [{name: org-month, key: global, capacity: 5000000000, window: month, warn_at: 80%}]}`,
	}
	page, err := os.ReadFile("../../cmd/openclaw-edge/docs/operations/kubernetes.md")
	if err != nil {
		t.Fatal(err)
	}
	examples := regexp.MustCompile("(?ms)^```yaml\n(# values.*?)^```$").FindAllStringSubmatch(string(page), -1)
	if len(examples) == 0 {
		t.Fatal("the manual has no example values")
	}
	for _, m := range examples {
		name, _, _ := strings.Cut(m[1], "\n")
		all[name] = m[1]
	}
	for name, text := range all {
		t.Run(name, func(t *testing.T) {
			o := install(t, read(t, text), nil)
			if out, err := check(t, o); err != nil || strings.Count(out, "\n") != 1 { // more lines are warnings
				t.Errorf("%v\n%s%s", err, out, o.config().Data["edge.yaml"])
			}
			if name == "all on" && (len(o) != 16 || o["Secret/openclaw-edge"] != nil) {
				t.Errorf("%d objects: %v", len(o), o)
			}
		})
	}
}

func TestMaxMemoryIsAutoByDefault(t *testing.T) {
	for text, want := range map[string]string{
		"": "auto", "maxMemory: ''": "auto", "maxMemory: null": "auto", "maxMemory: off": "off", "maxMemory: 'off'": "off", "maxMemory: 512Mi": "512Mi",
	} {
		got := ""
		for _, e := range install(t, read(t, text), nil).set().Spec.Template.Spec.Containers[0].Env {
			if e.Name == "OPENCLAW_MAX_MEMORY" {
				got = e.Value
			}
		}
		if got != want {
			t.Errorf("%q sets OPENCLAW_MAX_MEMORY to %q", text, got)
		}
	}
}

// Helm reads numbers as floats, and writes some with an exponent, which a node accepts only in a rate.
func TestNumbersReachTheNodeUnchanged(t *testing.T) {
	for given, want := range map[string]string{
		"0.00001": "1e-05", "1e-5": "1e-05", `"1e-05"`: `"1e-05"`, "0.000011574": "1.1574e-05", "0.00000025": "2.5e-07",
		"0.0001": "0.0001", "0.5": "0.5", "999999.5": "999999.5", "1000000": "1000000", "1e6": "1000000", `"1e6"`: `"1e6"`, "1/d": "1/d",
	} {
		o := install(t, read(t, strings.ReplaceAll(`
config:
  version: 281474976710655
  keys: {org: {header: X-Org}}
  limits:
    - {name: rate, key: org, capacity: 2, refill_rate: RATE, backup: {capacity: 1, refill_rate: RATE}}
    - {name: quota, key: org, capacity: 1000000000000, window: year, max_buckets: 16000000, warn_at: [0.01, 0.99]}
  plans: {pro: {rate: {refill_rate: RATE}, quota: 999999999999}}`, "RATE", given)), nil)
		text := o.config().Data["edge.yaml"] + "\n"
		if out, err := check(t, o); err != nil || strings.Count(text, "refill_rate: "+want+"\n") != 3 {
			t.Errorf("%s: %v\n%s%s", given, err, out, text)
		}
		for _, number := range []string{"281474976710655", "1000000000000", "16000000", "999999999999"} {
			if !strings.Contains(text, ": "+number+"\n") {
				t.Fatalf("no %s in\n%s", number, text)
			}
		}
	}
}

func TestNamesThatLookLikeNumbersStayStrings(t *testing.T) {
	o := install(t, read(t, `{secret: "1e5", files: "007", prometheus: {monitor: true}, config: {tls: {cert: "1", key: "2"}}}`), nil)
	pod := o.set().Spec.Template.Spec
	if secret, files := pod.Containers[0].EnvFrom[0].SecretRef.Name, pod.Volumes[0].Projected.Sources[1].Secret.Name; secret != "1e5" || files != "007" {
		t.Errorf("Secrets %q and %q", secret, files)
	}
}

// A mistyped value would mean the default limits, in silence.
func TestAnUnknownValueIsRefused(t *testing.T) {
	if _, err := values(load(t), read(t, "limits: [{name: mine}]")); err == nil || !strings.Contains(err.Error(), "limits") {
		t.Error(err)
	}
}

// The node's setting, the container's port and the Service's port agree. By default there is none of them.
func TestTheRedisPortIsOptional(t *testing.T) {
	for text, port := range map[string]int{"": 0, "redis: null": 0, "redis: {port: 7000}": 0, "redis: {enabled: true}": 6379, "redis: {enabled: true, port: 7000}": 7000} {
		o := install(t, read(t, text), nil)
		var got, want []string
		container := o.set().Spec.Template.Spec.Containers[0]
		for _, e := range container.Env {
			if e.Name == "OPENCLAW_REDIS" {
				got = append(got, e.Value)
			}
		}
		for _, p := range container.Ports {
			if p.Name == "redis" {
				got = append(got, fmt.Sprint(":", p.ContainerPort))
			}
		}
		for _, p := range o["Service/openclaw-edge"].(*core.Service).Spec.Ports {
			if p.Name == "redis" {
				got = append(got, fmt.Sprint(":", p.Port))
			}
		}
		if port != 0 {
			want = slices.Repeat([]string{fmt.Sprint(":", port)}, 3)
		}
		if !slices.Equal(got, want) {
			t.Errorf("%q: ports %q, want %q", text, got, want)
		}
	}
}

// Pods would not start with a port that is taken, or that needs root.
func TestAnUnusableRedisPortIsRefused(t *testing.T) {
	for _, text := range []string{"redis: {port: 8080}", "redis: {port: 80}", "redis: {port: 70000}", "redis: {enable: true}", "redis: true"} {
		if _, err := values(load(t), read(t, text)); err == nil || !strings.Contains(err.Error(), "redis") {
			t.Errorf("%s: %v", text, err)
		}
	}
}

// New keys would split the cluster.
func TestAnUpgradeKeepsTheSecret(t *testing.T) {
	first := install(t, nil, nil)
	first.secret().Data["NEXT_KEY"] = []byte("by hand")
	if next := install(t, nil, first); !reflect.DeepEqual(first.secret().Data, next.secret().Data) || len(next.secret().Data) != 3 {
		t.Error(first.secret(), next.secret())
	}
}

// What the values say of the pods adds to what the nodes need, or replaces it.
func TestPodsCanBeChanged(t *testing.T) {
	pod := install(t, read(t, `
pod:
  automountServiceAccountToken: true
  topologySpreadConstraints: []
  securityContext: {fsGroup: 1000, runAsUser: null}
  containers: [{name: proxy, image: proxy}]
  volumes: [{name: mine, emptyDir: {}}]`), nil).set().Spec.Template.Spec
	if is := pod.SecurityContext; is.RunAsUser != nil || *is.FSGroup != 1000 || !*is.RunAsNonRoot {
		t.Error(is)
	}
	if len(pod.Containers) != 2 || len(pod.Volumes) != 2 || pod.Containers[0].Name != "openclaw-edge" || *pod.Volumes[0].Projected.DefaultMode != 0o440 {
		t.Error(pod.Containers, pod.Volumes)
	}
	if len(pod.TopologySpreadConstraints) > 0 || !*pod.AutomountServiceAccountToken {
		t.Error(pod)
	}
}

// Nodes read new limits by themselves. For the other settings they must start again.
func TestNewLimitsRestartNoPod(t *testing.T) {
	pods := func(text string) any { return install(t, read(t, text), nil).set().Spec.Template }
	before := pods("")
	if !reflect.DeepEqual(before, pods("config: {version: 2, limits: [{name: mine, capacity: 1, refill_rate: 1}]}")) {
		t.Error("new limits restart the pods")
	}
	if reflect.DeepEqual(before, pods("config: {gossip: {lease: 5s}}")) {
		t.Error("a new lease does not restart the pods")
	}
}

func TestOnlyTheListsOfTrustedProxiesRestartThePods(t *testing.T) {
	with := func(bots, cdn string) objects {
		return install(t, read(t, `{networkFiles: {bots.txt: "`+bots+`\r\n", cdn.txt: "`+cdn+`"}, config: {trusted_proxies: [10.0.0.0/8, front],
  networks: {bots: {file: bots.txt}, cdn: {file: cdn.txt}, front: [cdn]}}}`), nil)
	}
	before := with("192.0.2.1", "192.0.2.2")
	if got := before.config().Data["bots.txt"]; got != "192.0.2.1\r\n" {
		t.Errorf("bots.txt is %q", got)
	}
	if !reflect.DeepEqual(before.config().Data, before["ConfigMap/openclaw-edge-check"].(*core.ConfigMap).Data) {
		t.Error("the check has other files than the pods")
	}
	if !reflect.DeepEqual(before.set().Spec.Template, with("192.0.2.9", "192.0.2.2").set().Spec.Template) {
		t.Error("a list that a reload applies restarts the pods")
	}
	if reflect.DeepEqual(before.set().Spec.Template, with("192.0.2.1", "192.0.2.9").set().Spec.Template) {
		t.Error("new trusted proxies do not restart the pods")
	}
}

// A restart during a scale-down would take the majority away.
func TestChangingTheVotersRestartsNoPod(t *testing.T) {
	unset := install(t, nil, nil)
	for _, voters := range []string{"3", "5"} {
		o := install(t, read(t, "config: {gossip: {voters: "+voters+"}}"), nil)
		if text := o.config().Data["edge.yaml"] + "\n"; !strings.Contains(text, "voters: "+voters+"\n") {
			t.Errorf("the config lacks %s voters:\n%s", voters, text)
		}
		if !reflect.DeepEqual(unset.set().Spec.Template, o.set().Spec.Template) {
			t.Errorf("%s voters restart the pods", voters)
		}
	}
	const released = "4cfe11467f0f0c674ed4b27fc961a3c1f6b73c2c39c337ef83143c8eeba9a97f" // from the chart of 270fc67, with require_token: true
	if got := unset.set().Spec.Template.Annotations["checksum/config"]; got != released {
		t.Errorf("the default values have the checksum %s, so an upgrade of the chart alone restarts the pods", got)
	}
}

func TestTheVotersFollowReplicas(t *testing.T) {
	three := install(t, nil, nil)
	five := install(t, read(t, "replicas: 5"), nil)
	for _, c := range []struct {
		values string
		before objects
		want   string
	}{
		{"{replicas: 1}", nil, "voters: 1"},
		{"{replicas: 9}", nil, "voters: 9"}, // more than the join list names
		{"{replicas: 5, config: {compatibility_level: 2}}", three, "voters: 5"},
		{"{replicas: 3, config: {compatibility_level: null, gossip: {voters: null}}}", five, "voters: 3"},
		{"{replicas: 5, config: {gossip: {voters: 3}}}", five, "voters: 3"},
		{"{replicas: 0}", five, "voters: 5"},
	} {
		o := install(t, read(t, c.values), c.before)
		text := o.config().Data["edge.yaml"]
		if got := regexp.MustCompile(`voters:.*`).FindString(text); got != c.want || !strings.Contains(text, "compatibility_level: 2\n") {
			t.Errorf("%s: want %q and the level in\n%s", c.values, c.want, text)
		}
		if out, err := check(t, o); err != nil {
			t.Errorf("%s: %v\n%s", c.values, err, out)
		}
		if !reflect.DeepEqual(three.set().Spec.Template, o.set().Spec.Template) {
			t.Errorf("%s restarts the pods", c.values)
		}
	}
	// Pods that do not vote need no number, although they join others.
	install(t, read(t, "config: {gossip: {vote: false, join: [other.example:7946]}}"), nil)
}

// A node's name and its cluster's have at most 64 letters. Long ones of a namespace are cut, and differ all the same.
// The Service of the pods does not list those that are down.
func TestPodsJoinEachOtherByNameAndScalingRestartsNone(t *testing.T) {
	three, five := install(t, nil, nil), install(t, map[string]any{"replicas": 5}, nil)
	for pod, want := range map[int]bool{0: true, 2: true, 3: false} {
		if name := fmt.Sprintf("edge-%d.%s:7946", pod, three.set().Spec.ServiceName); strings.Contains(fmt.Sprint(three), name) != want {
			t.Errorf("%s is in the join list: %v", name, !want)
		}
	}
	if a, b := three.set().Spec.Template.Annotations, five.set().Spec.Template.Annotations; fmt.Sprint(a) != fmt.Sprint(b) {
		t.Errorf("the pods' annotations change from %v to %v", a, b)
	}
}

func TestLongNamesAreCutOrRefused(t *testing.T) {
	render := func(release, region string) (string, error) {
		c := load(t)
		all, err := values(c, read(t, "config: {region: "+region+"}"))
		if err != nil {
			t.Fatal(err)
		}
		all["Release"].(map[string]any)["Name"] = release
		all["Release"].(map[string]any)["Namespace"] = strings.Repeat("n", 63)
		files, err := engine.RenderWithClientProvider(c, all, cluster{})
		return files["openclaw-edge/templates/config.yaml"], err
	}
	found := map[string]bool{}
	for _, release := range []string{"a", "limits-of-one-team", "limits-of-another-team"} {
		text, err := render(release, "us-east-1")
		name := regexp.MustCompile(`cluster: ([a-zA-Z0-9_.-]+)\n`).FindStringSubmatch(text)
		if err != nil || name == nil || len(name[1]) > 64 || found[name[1]] {
			t.Fatalf("%v: %q\n%s", err, name, text)
		}
		found[name[1]] = true
	}
	if _, err := render(strings.Repeat("r", 53), "us-east-1"); err == nil || !strings.Contains(err.Error(), "Choose a shorter name") {
		t.Error(err)
	}
}
