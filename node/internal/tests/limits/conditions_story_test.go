package limits

import (
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestConditionsReachAllNodesAndSurviveARestart(t *testing.T) {
	const limit = "limits: [{name: login, key: ip, capacity: 2, window: lifetime"
	harness.Story(t, 3, limit+"}]", func(_ *memnet.Network, nodes []*harness.Operator) {
		decide := func(o *harness.Operator, request string) node.Result {
			res, err := o.Decide(node.Request{Limit: "login", HTTP: fixture.SiteRequest(request)})
			if err != nil {
				t.Fatal(err)
			}
			return res
		}
		nodes[0].Reload(2, limit+", when: {method: POST, path: /login}}]")
		time.Sleep(5 * time.Second)
		decide(nodes[1], "POST a.example /login")
		decide(nodes[2], "POST a.example //LOGIN")
		time.Sleep(15 * time.Second)
		nodes[2].Restart() // with the old file
		time.Sleep(5 * time.Second)
		for _, o := range nodes {
			if page, login := decide(o, "GET a.example /login"), decide(o, "POST a.example /login"); !page.Allowed || page.Limit != "" || login.Allowed {
				t.Errorf("%s: the page gets %+v, and the login %+v", o.Machine.Config.Node, page, login)
			}
		}
	})
}

func TestALowercaseKeyIsOneCustomer(t *testing.T) {
	seeds.SkipSlow(t)
	for _, source := range []string{"{query: name, lowercase: true}", "{cookie: name, lowercase: true, hash: true}"} {
		harness.Story(t, 3, "limits: [{name: daily, key: "+source+", capacity: 10, window: 3650d}]\nplans: {pro: {daily: 100}}", func(_ *memnet.Network, nodes []*harness.Operator) {
			a, b, c := nodes[0], nodes[1], nodes[2]
			a.OK("PUT /-/plans/name=ÉMILE?plan=pro", "POST /v1/topup/daily/Émile?tokens=5")
			time.Sleep(5 * time.Second)
			b.OK("POST /v1/take/daily/éMILE?cost=50", "POST /v1/charge/daily?name=ÉMile&cost=2", "POST /v1/credit/daily/ÉmilE?tokens=1")
			time.Sleep(15 * time.Second)
			c.Restart()
			c.WantUsage("name=émiLe", 51, 5)
			c.OK("PUT /-/plans/name=émilE?blocked=unpaid")
			c.Want("POST /v1/take/daily/émile", "^403 ")
			c.OK("POST /-/erase/name=ÉMILe")
			time.Sleep(30 * time.Second)
			for _, o := range nodes {
				o.WantUsage("name=émile", 0, 0)
				o.Want("POST /v1/take/daily/ÉMILE?cost=11", "exceeds_capacity")
			}
		})
	}
}
