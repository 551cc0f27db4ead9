package chart

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"

	core "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/resource"
)

func TestPodsSpreadOverZonesAndMachines(t *testing.T) {
	pod := install(t, read(t, ""), nil).set().Spec.Template
	var keys []string
	for _, c := range pod.Spec.TopologySpreadConstraints {
		keys = append(keys, c.TopologyKey)
		if c.MaxSkew != 1 || c.WhenUnsatisfiable != core.ScheduleAnyway || !maps.Equal(c.LabelSelector.MatchLabels, pod.Labels) {
			t.Errorf("%v must spread the chart's pods evenly, and never keep one from starting", c)
		}
	}
	if want := []string{core.LabelHostname, core.LabelTopologyZone}; !slices.Equal(keys, want) {
		t.Fatalf("pods spread over %q, want %q", keys, want)
	}
	apart := pod.Spec.Affinity.PodAntiAffinity.PreferredDuringSchedulingIgnoredDuringExecution[0].PodAffinityTerm
	if apart.TopologyKey != core.LabelHostname || !maps.Equal(apart.LabelSelector.MatchLabels, pod.Labels) {
		t.Errorf("%v does not spread pods over machines that have no zone", apart)
	}
}

// documented returns the number that a pattern captures in a page.
func documented(t *testing.T, page, pattern string) int64 {
	t.Helper()
	text, err := os.ReadFile("../../" + page)
	m := regexp.MustCompile(pattern).FindSubmatch(text)
	if m == nil {
		t.Fatalf("%s does not match %q: %v", page, pattern, err)
	}
	n, err := strconv.ParseInt(string(m[1]), 10, 64)
	if err != nil {
		t.Fatal(err)
	}
	return n
}

// Clients can invent the keys of the default limits, so the advice is to count max_buckets for each.
func TestMemoryRequestFollowsTheSizingAdvice(t *testing.T) {
	bytesPerBucket := documented(t, "README.md", `about (\d+) MB per million`)
	maxBuckets := documented(t, "cmd/openclaw-edge/docs/reference/configuration.md", "`max_buckets` \\|[^|]+\\| `(\\d+)`")
	limits := load(t).Values["config"].(map[string]any)["limits"].([]any)
	want := int64(len(limits)) * maxBuckets * bytesPerBucket
	got := install(t, read(t, ""), nil).set().Spec.Template.Spec.Containers[0].Resources.Requests.Memory()
	if got.Value() < want || got.Value() > want+want/10 {
		t.Errorf("the chart requests %v, but the advice for its limits is %d bytes", got, want)
	}
}

// Kubernetes rejects a request above the limit, and values that set only a limit inherit the default request.
func TestMemoryRequestNeverExceedsTheLimit(t *testing.T) {
	for resources, want := range map[string]string{
		"{limits: {memory: 512Mi}}":                           "512Mi",
		"{limits: {memory: 0.5Gi}}":                           "512Mi",
		"{limits: {memory: 1G}}":                              "1G",
		"{limits: {memory: 500000000}}":                       "500M",
		"{limits: {memory: 2Gi}}":                             "1Gi",
		"{limits: {cpu: 1}}":                                  "1Gi",
		"{limits: {memory: 512Mi}, requests: {memory: 300M}}": "300M",
		"{limits: {memory: 512Mi}, requests: null}":           "0",
		"{limits: null}":                                      "1Gi",
		"null":                                                "0",
	} {
		got := install(t, read(t, "resources: "+resources), nil).set().Spec.Template.Spec.Containers[0].Resources.Requests.Memory()
		if !got.Equal(resource.MustParse(want)) {
			t.Errorf("%s: the request is %v, want %s", resources, got, want)
		}
	}
}
