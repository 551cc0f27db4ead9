package setup

import (
	"os"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
)

func clusterName(t *testing.T) string {
	t.Helper()
	c, _, err := config.Read("prod/a/edge.yaml")
	must(t, err)
	return c.Cluster
}

func TestEachNewClusterGetsALastingNameOfItsOwn(t *testing.T) {
	create(t, Options{Nodes: three})
	other := clusterName(t)
	create(t, Options{Nodes: three})
	name := clusterName(t)
	if name == other || !strings.HasPrefix(name, "prod-") {
		t.Errorf("two new clusters are named %s and %s", name, other)
	}
	run(t, Options{Nodes: []string{"sa=d"}})
	must(t, os.Remove("prod/"+stateFile))
	run(t, Options{})
	if got := clusterName(t); got != name {
		t.Errorf("later runs have renamed %s to %s", name, got)
	}
	must(t, defaults(strings.Repeat("a", 64)).check())
}
