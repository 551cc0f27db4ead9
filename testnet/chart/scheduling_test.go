package chart

import (
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"

	core "k8s.io/api/core/v1"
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

func TestMemoryRequestFollowsTheSizingAdvice(t *testing.T) {
	const sizing = "cmd/openclaw-edge/docs/reference/sizing.md"
	bytesPerBucket := 2 * (documented(t, sizing, `million × \((\d+) \+`) + documented(t, sizing, `million × \(\d+ \+ (\d+)\)`))
	want := 1000 * documented(t, "cmd/openclaw-edge/deploy/chart/values.yaml", `enough for (\d+),000 token buckets`) * bytesPerBucket
	want += 1e6 * documented(t, sizing, `add (\d+) MB for the program`)
	got := install(t, read(t, ""), nil).set().Spec.Template.Spec.Containers[0].Resources.Requests.Memory()
	if got.Value() < want || got.Value() > want+want/10 {
		t.Errorf("the chart requests %v, but the advice for the buckets that it promises is %d bytes", got, want)
	}
}
