package chart

import (
	"bytes"
	"context"
	"encoding/json"
	"regexp"
	"strings"
	"testing"

	monitoring "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v3/pkg/chart"
	"helm.sh/helm/v3/pkg/chart/loader"
	"helm.sh/helm/v3/pkg/chartutil"
	"helm.sh/helm/v3/pkg/engine"
	apps "k8s.io/api/apps/v1"
	batch "k8s.io/api/batch/v1"
	core "k8s.io/api/core/v1"
	policy "k8s.io/api/policy/v1"
	"k8s.io/apimachinery/pkg/api/errors"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"
	"sigs.k8s.io/yaml"
)

// objects are what Kubernetes is told, by KIND/NAME.
type objects map[string]meta.Object

func (o objects) config() *core.ConfigMap { return o["ConfigMap/openclaw-edge"].(*core.ConfigMap) }
func (o objects) secret() *core.Secret    { return o["Secret/openclaw-edge"].(*core.Secret) }
func (o objects) set() *apps.StatefulSet  { return o["StatefulSet/openclaw-edge"].(*apps.StatefulSet) }

func load(t *testing.T) *chart.Chart {
	t.Helper()
	c, err := loader.Load(folder)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

// values lays v over the chart's own, and checks them.
func values(c *chart.Chart, v chartutil.Values) (chartutil.Values, error) {
	c.Values["image"] = "registry.example/openclaw-edge:v0.1.0" // the only one that has no default
	return chartutil.ToRenderValues(c, v, chartutil.ReleaseOptions{Name: "openclaw", Namespace: "prod"}, nil)
}

// install renders the chart for a release named openclaw. before is what an earlier revision has left; nil: there was none.
func install(t *testing.T, v chartutil.Values, before objects) objects {
	t.Helper()
	return render(t, load(t), v, before)
}

func render(t *testing.T, c *chart.Chart, v chartutil.Values, before objects) objects {
	t.Helper()
	all, err := values(c, v)
	if err != nil {
		t.Fatal(err)
	}
	files, err := engine.RenderWithClientProvider(c, all, cluster{before: before})
	if err != nil {
		t.Fatal(err)
	}
	o := objects{}
	for name, text := range files {
		if !strings.HasSuffix(name, ".yaml") {
			continue
		}
		for _, text := range regexp.MustCompile(`(?m)^---$`).Split(text, -1) {
			o.add(t, name, text)
		}
	}
	return o
}

// add decodes an object. Kubernetes would ignore a field that it does not know, or refuse it.
func (o objects) add(t *testing.T, file, text string) {
	t.Helper()
	var is meta.TypeMeta
	if err := yaml.Unmarshal([]byte(text), &is); err != nil {
		t.Fatalf("%s: %v\n%s", file, err, text)
	}
	kinds := map[string]meta.Object{
		"":                              nil, // switched off
		"v1 ConfigMap":                  &core.ConfigMap{},
		"v1 Secret":                     &core.Secret{},
		"v1 Service":                    &core.Service{},
		"apps/v1 StatefulSet":           &apps.StatefulSet{},
		"batch/v1 Job":                  &batch.Job{},
		"policy/v1 PodDisruptionBudget": &policy.PodDisruptionBudget{},
		"monitoring.coreos.com/v1 ServiceMonitor": &monitoring.ServiceMonitor{},
		"monitoring.coreos.com/v1 PrometheusRule": &monitoring.PrometheusRule{},
	}
	object, known := kinds[strings.TrimSpace(is.APIVersion+" "+is.Kind)]
	if !known {
		t.Fatalf("%s: an object of an unknown kind\n%s", file, text)
	}
	if object == nil {
		return
	}
	// Unlike UnmarshalStrict, Kubernetes does not turn a number or a boolean into a string where a field needs one.
	data, err := yaml.YAMLToJSONStrict([]byte(text))
	if err == nil {
		decoder := json.NewDecoder(bytes.NewReader(data))
		decoder.DisallowUnknownFields()
		err = decoder.Decode(object)
	}
	if err != nil {
		t.Fatalf("%s: %v\n%s", file, err, text)
	}
	o[is.Kind+"/"+object.GetName()] = object
}

// cluster answers the template's lookup.
type cluster struct {
	dynamic.NamespaceableResourceInterface
	before objects
	kind   string
}

// List allows only what Helm itself needs.
func (c cluster) List(context.Context, meta.ListOptions) (*unstructured.UnstructuredList, error) {
	if c.kind != "Secret" {
		return nil, errors.NewForbidden(schema.GroupResource{Resource: c.kind}, "", nil)
	}
	return &unstructured.UnstructuredList{}, nil
}

func (c cluster) GetClientFor(_, kind string) (dynamic.NamespaceableResourceInterface, bool, error) {
	c.kind = kind
	return c, true, nil
}

func (c cluster) Namespace(string) dynamic.ResourceInterface { return c }

func (c cluster) Get(_ context.Context, name string, _ meta.GetOptions, _ ...string) (*unstructured.Unstructured, error) {
	old := c.before[c.kind+"/"+name]
	if old == nil {
		return nil, errors.NewNotFound(schema.GroupResource{}, name)
	}
	object, err := runtime.DefaultUnstructuredConverter.ToUnstructured(old)
	return &unstructured.Unstructured{Object: object}, err
}
