package frameworks

import (
	"encoding/json"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

func TestFallback(t *testing.T) {
	tier.Integration(t)
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8, which only Linux has by default")
	}
	text, err := os.ReadFile(clientDir + "/testdata/fallback.json")
	must(t, err)
	var table struct {
		Routes    map[string][]rule
		Scenarios []scenario
	}
	must(t, json.Unmarshal(text, &table))

	n := startNode(t)
	n.Kill() // the applications start without any response of a node
	apps, denied := map[string]*app{}, map[string]*visitor{}
	for _, flavor := range flavors {
		if flavor != "embedded" {
			apps[flavor] = startApp(t, flavor, "http://"+n.HTTP, table.Routes)
		}
	}
	forAll := func(phase string, check func(t *testing.T, flavor string)) {
		var wg sync.WaitGroup
		for flavor := range apps {
			wg.Go(func() { t.Run(phase+"/"+flavor, func(t *testing.T) { check(t, flavor) }) })
		}
		wg.Wait()
	}
	outage := func(t *testing.T, flavor string) {
		for _, s := range table.Scenarios {
			if !slices.Contains(s.Except, flavor) {
				t.Run(s.Name, func(t *testing.T) { play(t, apps[flavor], s, true, n) })
			}
		}
		if log := apps[flavor].log.String(); strings.Count(log, "the fallback allows") != 2 {
			t.Errorf("want one warning of the untrusted proxy, and one of the private peer:\n%s", log)
		}
	}
	recovery := func(t *testing.T, flavor string) {
		eventually(t, "a decision of the node", func() bool {
			r := denied[flavor].get(t, "/plain/", nil)
			return r.status == 200 && r.header.Get("RateLimit") != ""
		})
	}

	forAll("killed", outage)
	for flavor, a := range apps {
		denied[flavor] = newVisitor(a.addrs["direct"])
		eventually(t, "a denial", func() bool { return denied[flavor].get(t, "/plain/", nil).status == 429 })
	}
	n.Restart()
	n.Ready(patience)
	forAll("restarted", recovery)
	n.Pause()
	forAll("hung", outage)
	n.Resume()
	forAll("resumed", recovery)
}
