package chart

import (
	"fmt"
	"reflect"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/engine"
	batch "k8s.io/api/batch/v1"
	"k8s.io/apimachinery/pkg/labels"
)

func (o objects) job() *batch.Job {
	for _, object := range o {
		if job, ok := object.(*batch.Job); ok {
			return job
		}
	}
	return nil
}

func TestTheCheckRunsLikeANodeButAlone(t *testing.T) {
	o := install(t, read(t, `
secret: mine
files: edge-tls
pod:
  imagePullSecrets: [{name: registry}]
  securityContext: {runAsUser: 1000}
  containers: [{name: proxy, image: proxy}]
  initContainers: [{name: agent, image: agent, restartPolicy: Always}]
  affinity:
    nodeAffinity: {requiredDuringSchedulingIgnoredDuringExecution: {nodeSelectorTerms: [{matchExpressions: [{key: edge, operator: Exists}]}]}}
    podAntiAffinity: {requiredDuringSchedulingIgnoredDuringExecution: [{topologyKey: zone}]}`), nil)
	check, node := o.job().Spec.Template, o.set().Spec.Template.Spec
	for name, both := range map[string][2]any{
		"image":           {check.Spec.Containers[0].Image, node.Containers[0].Image},
		"secret":          {check.Spec.Containers[0].EnvFrom, node.Containers[0].EnvFrom},
		"variables":       {check.Spec.Containers[0].Env[1:], node.Containers[0].Env[1:]}, // all but the pod's name
		"files":           {check.Spec.Volumes[0].Projected.Sources[1], node.Volumes[0].Projected.Sources[1]},
		"pull secrets":    {check.Spec.ImagePullSecrets, node.ImagePullSecrets},
		"user":            {check.Spec.SecurityContext, node.SecurityContext},
		"node affinity":   {check.Spec.Affinity.NodeAffinity, node.Affinity.NodeAffinity},
		"other container": {len(check.Spec.Containers) + len(check.Spec.InitContainers), 1},
		"anti-affinity":   {check.Spec.Affinity.PodAntiAffinity == nil, true},
		"injection":       {check.Labels["sidecar.istio.io/inject"] + check.Annotations["linkerd.io/inject"], "falsedisabled"},
		"selected":        {labels.SelectorFromSet(o.set().Spec.Selector.MatchLabels).Matches(labels.Set(check.Labels)), false},
	} {
		if !reflect.DeepEqual(both[0], both[1]) {
			t.Errorf("%s: got %v, want %v", name, both[0], both[1])
		}
	}
}

func TestTheCheckNamesOnlyObjectsThatThePodsAlreadyUse(t *testing.T) {
	const values = "pod: {serviceAccountName: NAME, serviceAccount: NAME, priorityClassName: NAME, runtimeClassName: NAME, schedulerName: NAME, resourceClaims: [{name: NAME}]}"
	using := func(name string, before objects) objects {
		return install(t, read(t, strings.ReplaceAll(values, "NAME", name)), before)
	}
	for name, c := range map[string]struct {
		before objects
		want   int
	}{
		"first sync": {nil, 0},
		"added":      {install(t, read(t, ""), nil), 0},
		"renamed":    {using("other", nil), 0},
		"unchanged":  {using("limiter", nil), 5},
	} {
		pod := using("limiter", c.before).job().Spec.Template.Spec
		if got := strings.Count(pod.String(), "limiter"); got != c.want {
			t.Errorf("%s: the check names %d objects, want %d", name, got, c.want)
		}
	}
}

// kubectl apply fails on a Job that has changed, and does not run one again that has not.
func TestEachCheckHasItsOwnName(t *testing.T) {
	names := map[string]bool{}
	for _, values := range []string{"", "", "image: other", "config: {version: 2}", "secret: mine", "fullnameOverride: " + strings.Repeat("n", 52)} {
		name := install(t, read(t, values), nil).job().Name
		names[name] = true
		if len(name) > 63 {
			t.Errorf("%s is too long for a Job", name)
		}
	}
	if len(names) != 5 {
		t.Errorf("five different checks have the names %v", names)
	}
}

func TestOnlyFalseTurnsTheCheckOff(t *testing.T) {
	for values, want := range map[string]bool{"": true, "checks: null": true, "checks: {majority: false}": true, "checks: {config: false}": false} {
		if got := install(t, read(t, values), nil).job() != nil; got != want {
			t.Errorf("%q: the check runs: %v", values, got)
		}
	}
}

func TestHelmRefusesToLoseTheMajority(t *testing.T) {
	// Each step is REPLICAS/VOTERS, and a letter: i for another image, j for other regions, f for
	// checks.majority: false. With L for VOTERS, the chart supplies them.
	for steps, refusal := range map[string]string{
		"3/3 5/5 5/3 3/3 3/1 1/1 5/5": "",
		"5/5 3/3 2/2":                 "",
		"5/5 0/5 3/3":                 "",
		"5/5 0/1 0/1 3/3":             "",
		"1/1 0/1 1/1":                 "",
		"5/5 5/3 3/3i":                "",
		"3/9j 0/6j 3/9j":              "",
		"3/6j 3/4j 2/4j 1/4j":         "",
		"3/L 5/L 3/L 3/1 1/L":         "",
		"5/L 0/L 0/L 3/L":             "",
		"3/L 1/L":                     "First lower config.gossip.voters",
		"5/L 3/Li":                    "First upgrade with 5 replicas",
		"5/L 0/L 2/L":                 "only with 3 replicas",
		"3/L 3/Lj":                    "Set config.gossip.voters to the number of pods in all regions",
		"3/3 1/1f":                    "",
		"3/3 1/1":                     "First lower config.gossip.voters",
		"3/3 1/L":                     "First lower config.gossip.voters",
		"4/4 2/2":                     "First lower config.gossip.voters",
		"5/5 3/5 2/5":                 "First lower config.gossip.voters",
		"3/6j 0/3j":                   "First lower config.gossip.voters",
		"5/5 3/3i":                    "First upgrade with 5 replicas",
		"5/5 0/5 2/2":                 "only with 3 replicas",
		"5/5 0/1 0/1 1/1":             "only with 3 replicas",
		"5/3 0/3 3/3":                 "only with 5 replicas",
	} {
		var before objects
		all := strings.Fields(steps)
		for _, step := range all[:len(all)-1] {
			before = install(t, read(t, stepValues(step)), before)
		}
		c := load(t)
		last, err := values(c, read(t, stepValues(all[len(all)-1])))
		if err != nil {
			t.Fatal(err)
		}
		_, err = engine.RenderWithClientProvider(c, last, cluster{before: before})
		if (err == nil) != (refusal == "") || !strings.Contains(fmt.Sprint(err), refusal) {
			t.Errorf("%s: got %v, want %q", steps, err, refusal)
		}
	}
}

func stepValues(step string) string {
	gossip, rest := "join: [], ", ""
	switch step[3:] {
	case "i":
		rest = "image: other"
	case "j":
		gossip = "join: [other.example:7946], "
	case "f":
		rest = "checks: {majority: false}"
	}
	if step[2] != 'L' {
		gossip += "voters: " + step[2:3]
	}
	return fmt.Sprintf("{replicas: %c, config: {gossip: {%s}}, %s}", step[0], gossip, rest)
}

// The chart requires the token wherever that cannot reject a caller that is served today.
// Otherwise, it asks.
func TestNoUpgradeChangesWhoNeedsTheToken(t *testing.T) {
	const asks = "set config.api.require_token"
	with := func(line string) objects {
		o := install(t, nil, nil)
		o.config().Data["edge.yaml"] = strings.Replace(o.config().Data["edge.yaml"], "require_token: true", line, 1)
		return o
	}
	for name, c := range map[string]struct {
		before   objects
		unstated string
	}{
		"a new installation":    {nil, "require_token: true"},
		"pods that require it":  {with("require_token: true"), "require_token: true"},
		"pods that do not":      {with("require_token: false"), asks},
		"pods that did not say": {with(""), asks},
	} {
		for stated, want := range map[string]string{"null": c.unstated, "true": "require_token: true", "false": "require_token: false"} {
			files, err := renderFiles(t, "config: {api: {require_token: "+stated+"}}", c.before)
			if got := fmt.Sprint(files["openclaw-edge/templates/config.yaml"], err); !strings.Contains(got, want) {
				t.Errorf("%s, with %s: want %q in\n%s", name, stated, want, got)
			}
		}
	}
}

// helm template cannot tell an installation from an upgrade.
func TestHelmTemplateAsksForWhatItCannotLookUp(t *testing.T) {
	for text, want := range map[string]string{
		"{secret: mine, config: {api: {require_token: false}}}":                                  "<nil>",
		"{secret: mine, replicas: 0, config: {api: {require_token: true}, gossip: {voters: 3}}}": "<nil>",
		"{secret: mine, replicas: 0, config: {api: {require_token: true}}}":                      "set config.gossip.voters",
		"{secret: mine, config: {compatibility_level: 1, api: {require_token: true}}}":           "can only be 2",
		"{secret: mine}":                         "set config.api.require_token",
		"{config: {api: {require_token: true}}}": "set secret",
	} {
		c := load(t)
		all, err := values(c, read(t, text))
		if err != nil {
			t.Fatal(err)
		}
		if _, err := engine.Render(c, all); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", text, err, want)
		}
	}
}

func TestHelmRefusesNewLimitsWithoutANewVersion(t *testing.T) {
	const limits = "limits: [{name: mine, key: ip, capacity: 1, refill_rate: 1}]"
	before := install(t, nil, nil)
	for config, want := range map[string]string{limits: "Set it to 2", "version: 2, " + limits: "<nil>", "gossip: {voters: 3}": "<nil>"} {
		if _, err := renderFiles(t, "config: {"+config+"}", before); !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got %v, want %q", config, err, want)
		}
	}
}
