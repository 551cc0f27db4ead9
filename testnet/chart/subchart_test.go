package chart

import (
	"fmt"
	"reflect"
	"regexp"
	"strings"
	"testing"

	"helm.sh/helm/v3/pkg/chart"
	"helm.sh/helm/v3/pkg/chartutil"
)

// installParent renders a chart that has ours as a dependency under each alias, and helpers as its
// own named templates.
func installParent(t *testing.T, helpers, text string, aliases ...string) objects {
	t.Helper()
	ours, v := load(t), read(t, text)
	parent := &chart.Chart{
		Metadata:  &chart.Metadata{APIVersion: "v2", Name: "shop", Version: "1.0.0"},
		Templates: []*chart.File{{Name: "templates/_helpers.tpl", Data: []byte(helpers)}},
		Values:    map[string]any{},
	}
	ours.Values["image"] = "registry.example/openclaw-edge:v0.1.0"
	parent.AddDependency(ours)
	for _, alias := range aliases {
		parent.Metadata.Dependencies = append(parent.Metadata.Dependencies,
			&chart.Dependency{Name: ours.Name(), Version: ours.Metadata.Version, Alias: alias, Condition: alias + ".enabled"})
	}
	if err := chartutil.ProcessDependenciesWithMerge(parent, v); err != nil {
		t.Fatal(err)
	}
	return render(t, parent, v, nil)
}

// Named templates are global in Helm, and a parent's replace those of its dependencies.
func TestParentTemplatesChangeNothing(t *testing.T) {
	var helpers strings.Builder
	for _, file := range load(t).Templates {
		for _, m := range regexp.MustCompile(`define "([^"]*)"`).FindAllStringSubmatch(string(file.Data), -1) {
			if !strings.HasPrefix(m[1], "openclaw-edge.") {
				t.Errorf("template %q lacks the chart's name as a prefix", m[1])
			}
		}
	}
	// `helm create` prefixes the name of the chart, and a chart that wraps ours often has the same
	// name.
	for _, prefix := range []string{"", "openclaw-edge."} {
		for name := range strings.FieldsSeq("name fullname chart labels selectorLabels cluster node config pod redisPort") {
			fmt.Fprintf(&helpers, `{{ define %q }}parent{{ end }}`, prefix+name)
		}
	}
	const settings = "{secret: mine, redis: {enabled: true}, prometheus: {monitor: true, rules: true}}"
	got, want := installParent(t, helpers.String(), "openclaw-edge: "+settings, "openclaw-edge"), install(t, read(t, settings), nil)
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %v\nwant %v", got, want)
	}
}

// Names and selectors cannot change in an upgrade.
func TestAliasChangesOnlyTheNameLabel(t *testing.T) {
	for _, alias := range []string{"rateLimiter", "on"} {
		o := installParent(t, "", fmt.Sprintf("%q: {enabled: true}", alias), alias)
		if got := o.set().Spec.Selector.MatchLabels["app.kubernetes.io/name"]; got != alias || len(o) != len(install(t, nil, nil)) {
			t.Errorf("label %q in %v", got, o)
		}
	}
}

func TestTwoAliasesMakeTwoClusters(t *testing.T) {
	o := installParent(t, "", "second: {fullnameOverride: other, config: {cluster: other}}", "first", "second")
	if len(o) != 2*len(install(t, nil, nil)) || o["StatefulSet/other"] == nil {
		t.Errorf("objects: %v", o)
	}
	if config := fmt.Sprint(o["ConfigMap/other"]); !strings.Contains(config, "other-pods:7946") {
		t.Error(config)
	}
}
