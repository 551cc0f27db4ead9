package page

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/tier"
)

// withLimits lets a hub play three nodes with the limits of a config file, in virtual time.
func withLimits(t *testing.T, path string, story func(t *testing.T, h *hub)) {
	t.Helper()
	tier.Integration(t)
	file, _, err := config.ReadWithoutSecrets(path)
	if err != nil {
		t.Fatal(err)
	}
	t.Setenv("TMPDIR", nodetest.Disk(t))
	synctest.Test(t, func(t *testing.T) {
		testnet, err := local.New(local.Config{Virtual: true, Endless: true, KnownSize: true, Limits: file.Limits,
			Regions: []local.Region{{Name: "eu", Nodes: 1}, {Name: "us", Nodes: 1}, {Name: "ap", Nodes: 1}}})
		if err != nil {
			t.Fatal(err)
		}
		defer testnet.Close()
		h, err := newHub(testnet)
		if err != nil {
			t.Fatal(err)
		}
		defer h.traffic.close()
		story(t, h)
	})
}

func TestTheLoadFitsLimitsOfEveryKind(t *testing.T) {
	withLimits(t, "testdata/kinds.yaml", func(t *testing.T, h *hub) {
		pass(t, h, 45*time.Second)
		s := h.sight()
		for i, l := range h.state(s).Limits {
			name := s.limits[i].Name
			deniesNothing := name == "trial" || name == "metered"
			if l.Remark != "" || (l.Admitted == 0) != (name == "closed") || (l.Ideal == l.Offered) != deniesNothing {
				t.Errorf("%s: want some requests allowed and some denied, got %+v", name, l)
			}
			if slices.Contains(l.Rates, nil) && name != "metered" {
				t.Errorf("%s has no figure for a region", name)
			}
		}
		for _, m := range h.w.Cluster.Machines {
			body, err := h.traffic.endpoint(h.w, m).call("GET", "/v1/buckets/burst/testnet-plan-pro", "")
			if err != nil || !strings.Contains(string(body), `"capacity":200`) {
				t.Errorf("the customer on the plan pro, at %s: %s %v", m.Name, body, err)
			}
		}
	})
}

func TestThePageExplainsAPartitionForLimitsOfEveryKind(t *testing.T) {
	withLimits(t, "testdata/kinds.yaml", func(t *testing.T, h *hub) {
		pass(t, h, 2*time.Second)
		pass(t, h, 10*time.Second, command{Do: "region", Name: "eu", Mode: both})
		text := fmt.Sprint(why(h.sight()))
		for _, want := range []string{"Rate limits (burst, llm-tokens, login, missing and 2 more) do not refill", "Strict limits (payments and seats) deny",
			"Concurrency limits (calls) deny every reservation", "Each side can spend what was left of a limit, except for strict and concurrency"} {
			if !strings.Contains(text, want) {
				t.Errorf("the page lacks %q: %s", want, text)
			}
		}
		pass(t, h, time.Second, command{Do: "flood", On: true}, command{Do: "node", Name: "us-1", Act: "crash"})
		pass(t, h, 10*time.Second, command{Do: "repair"})
		if logged(h, "converged") != 1 || logged(h, "the testnet failed")+logged(h, "could not be updated") > 0 {
			t.Errorf("the log is %+v", h.log)
		}
	})
}
