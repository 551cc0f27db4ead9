package server

import (
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"

	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestMetricNamesPassTheLinter(t *testing.T) {
	s := newTestServer(t, fixture.Config(t))
	problems, err := testutil.GatherAndLint(s.metrics.registry)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range problems {
		t.Errorf("%s: %s", p.Metric, p.Text)
	}
}
