package node

import (
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/memnet"
)

func TestConditionsReachAllNodesAndSurviveARestart(t *testing.T) {
	const limit = "limits: [{name: login, key: ip, capacity: 2, window: lifetime"
	story(t, 3, limit+"}]", func(_ *memnet.Network, nodes []*operator) {
		decide := func(o *operator, request string) Result {
			res, err := o.Decide(Request{Limit: "login", HTTP: siteRequest(request)})
			if err != nil {
				t.Fatal(err)
			}
			return res
		}
		nodes[0].reload(2, limit+", when: {method: POST, path: /login}}]")
		time.Sleep(5 * time.Second)
		decide(nodes[1], "POST a.example /login")
		decide(nodes[2], "POST a.example //LOGIN")
		time.Sleep(15 * time.Second)
		nodes[2].restart() // with the old file
		time.Sleep(5 * time.Second)
		for _, o := range nodes {
			if page, login := decide(o, "GET a.example /login"), decide(o, "POST a.example /login"); !page.Allowed || page.Limit != "" || login.Allowed {
				t.Errorf("%s: the page gets %+v, and the login %+v", o.life.cfg.Node, page, login)
			}
		}
	})
}

func TestALowercaseKeyIsOneCustomer(t *testing.T) {
	for _, source := range []string{"{query: name, lowercase: true}", "{cookie: name, lowercase: true, hash: true}"} {
		story(t, 3, "limits: [{name: daily, key: "+source+", capacity: 10, window: lifetime}]\nplans: {pro: {daily: 100}}", func(_ *memnet.Network, nodes []*operator) {
			a, b, c := nodes[0], nodes[1], nodes[2]
			a.ok("PUT /-/plans/name=ÉMILE?plan=pro", "POST /v1/topup/daily/Émile?tokens=5")
			time.Sleep(5 * time.Second)
			b.ok("POST /v1/take/daily/éMILE?cost=50", "POST /v1/charge/daily?name=ÉMile&cost=2", "POST /v1/credit/daily/ÉmilE?tokens=1")
			time.Sleep(15 * time.Second)
			c.restart()
			c.wantUsage("name=émiLe", 51, 5)
			c.ok("PUT /-/plans/name=émilE?blocked=unpaid")
			c.want("POST /v1/take/daily/émile", "^403 ")
			c.ok("POST /-/erase/name=ÉMILe")
			time.Sleep(30 * time.Second)
			for _, o := range nodes {
				o.wantUsage("name=émile", 0, 0)
				o.want("POST /v1/take/daily/ÉMILE?cost=11", "exceeds_capacity")
			}
		})
	}
}
