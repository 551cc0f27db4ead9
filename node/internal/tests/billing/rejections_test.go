package billing

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const rejectingLimits = `limits:
  - {name: trial, key: org, capacity: 100, window: lifetime}
  - {name: monthly, key: org, capacity: 0, window: lifetime, strict: true}
  - {name: credits, key: org, capacity: 0, window: lifetime, strict: true, lockout: 1h}
  - {name: metered, key: org, capacity: unlimited}
  - {name: daily, key: org, capacity: 100, window: day}
  - {name: login, key: ip, capacity: 5, refill_rate: 1/h}
  - {name: files, key: user, capacity: 5, refill_rate: 1/h}
groups: {all: [credits, daily]}
plans:
  pro: {monthly: 500}
  staff: {credits: unlimited}
`

// A step is an operation on a node. It returns the response, which begins with the status.
type step func(o *harness.Operator) string

func send(request string, idempotencyHeader ...string) step {
	return func(o *harness.Operator) string { return o.Send(request, idempotencyHeader...) }
}

func embedded(call func(o *harness.Operator) error) step {
	return func(o *harness.Operator) string {
		if err := call(o); err != nil {
			return "400 " + err.Error()
		}
		return "200 "
	}
}

func restore(query string) step {
	return func(o *harness.Operator) string {
		return o.Send("POST /-/restore" + query + " " + o.Do("GET /-/backup", ""))
	}
}

// denied is a step whose take is denied, although it creates a bucket.
func denied(o *harness.Operator) string {
	o.Want("POST /v1/take/all?org=acme", "^429")
	return "200 "
}

// withoutAllowances runs steps while monthly has no allowance in any plan.
func withoutAllowances(steps ...step) step {
	return func(o *harness.Operator) string {
		o.Reload(2, strings.Replace(rejectingLimits, "monthly: 500", "monthly: 0", 1))
		defer o.Reload(3, rejectingLimits)
		for _, do := range steps {
			wantMatch(o, do(o), "^200 ")
		}
		return "200 "
	}
}

func TestMistakenOperationsAreRejected(t *testing.T) {
	const (
		separateQuota = "top up a separate quota"
		revokeInstead = "^400 .*top it up or revoke a top-up"
		useParameter  = "^400 .*send the key as the parameter idempotency_key"
		addMerge      = "^409 .*add --merge"
		block         = ` {"blocked":"abuse"}`
	)
	buy, spend := send("POST /v1/topup/credits/acme?tokens=50", "pay-1"), send("POST /v1/take/credits/acme?cost=40")
	gift, useDaily := send("POST /v1/topup/monthly/acme?tokens=5", "gift-1"), send("POST /v1/take/daily/acme?cost=7")
	earlierGift := withoutAllowances(gift)
	override := func(capacity string) step {
		return send(`PUT /-/plans/org=acme {"overrides":{"credits":` + capacity + `}}`)
	}
	invoice := send("POST /v1/reset/credits/acme?idempotency_key=invoice-1")
	blockWide := send("PUT /-/plans/ip=203.0.113.0%2F2" + block)
	blockExact := send("PUT /-/plans/ip=192.0.0.0%2F2" + block)
	for _, c := range []struct {
		name     string
		before   []step
		do       step
		accepted string // matches a 200 response
		rejected string // if set, it matches the response instead
	}{
		{"top-up of a default allowance", nil, send("POST /v1/topup/trial/acme?tokens=5"), "", "^400 .*by default.*" + separateQuota},
		{"top-up of another plan's allowance", nil, gift, "", "^400 .*in the plan pro.*" + separateQuota},
		{"top-up of an override", []step{override("10")}, buy, "", "^400 .*override.*" + separateQuota},
		{"top-up in Go", nil, embedded(func(o *harness.Operator) error { _, err := o.TopUp("trial", "acme", "", 5); return err }), "", separateQuota},
		{"second top-up of credits", []step{buy}, send("POST /v1/topup/credits/acme?tokens=5"), `"remaining":55`, ""},
		{"top-up beside another customer's override", []step{override("10")}, send("POST /v1/topup/credits/bob?tokens=5"), `"remaining":5`, ""},
		{"top-up of an unlimited override", []step{override(`"unlimited"`)}, buy, "", ""},
		{"top-up of an unlimited default", nil, send("POST /v1/topup/metered/acme?tokens=5"), "", ""},
		{"top-up that ends with the day", nil, send("POST /v1/topup/daily/acme?tokens=5"), `"remaining":105`, ""},
		{"retry of an earlier top-up", []step{earlierGift}, gift, `"again":true`, ""},
		{"revocation of an earlier top-up", []step{earlierGift}, send("DELETE /v1/topup/monthly/acme?id=gift-1"), `"revoked":true`, ""},

		{"reset of credits", []step{buy, spend}, send("POST /v1/reset/credits/acme"), "", revokeInstead},
		{"reset of credits while they are unlimited", []step{buy, spend, override(`"unlimited"`)}, send("POST /v1/reset/credits/acme"), "", revokeInstead},
		{"reset of credits beyond an override", []step{buy, spend, override("10")}, send("POST /v1/reset/credits/acme"), "", revokeInstead},
		{"invoice of credits beyond an override", []step{buy, spend, override("10")}, invoice, "", revokeInstead},
		{"reset of a group beyond an override", []step{buy, spend, override("10")}, send("POST /v1/reset/all/acme"), `"skipped":\["credits"\]`, ""},
		{"invoice after revoking the credits", []step{buy, spend, override("10"), send("DELETE /v1/topup/credits/acme?id=pay-1")}, invoice, `"cleared":40`, ""},
		{"reset of credits with a key", []step{buy, spend}, invoice, "", revokeInstead},
		{"reset of credits in Go", []step{buy, spend}, embedded(func(o *harness.Operator) error { return o.Reset("credits", "acme") }), "", revokeInstead},
		{"retry of an earlier reset", []step{override("40"), spend, invoice, override("0"), buy, spend}, invoice, `"tokens":10,.*"cleared":40.*"again":true`, ""},
		{"reset of a group", []step{buy, spend}, send("POST /v1/reset/all/acme"), `"skipped":\["credits"\]`, ""},
		{"reset of a lockout", []step{buy, spend}, send("POST /v1/reset/credits/acme?only=lockout", "forwarded"), `"tokens":10,`, ""},
		{"reset without top-ups", nil, send("POST /v1/reset/credits/acme"), "", ""},
		{"reset of an allowance with top-ups", []step{earlierGift, send("PUT /-/plans/org=acme?plan=pro")}, send("POST /v1/reset/monthly/acme"), "", ""},
		{"credit to credits", []step{buy, spend}, send("POST /v1/credit/credits/acme?tokens=5", "credit-1"), `"remaining":15`, ""},
		{"erasure", []step{buy, spend}, send("POST /-/erase/org=acme"), "", ""},

		{"header on a quota", []step{useDaily}, send("POST /v1/reset/daily/acme", "invoice-1"), "", useParameter},
		{"header on a group with a quota", []step{useDaily}, send("POST /v1/reset/all/acme", "invoice-1"), "", useParameter},
		{"header and parameter", []step{useDaily}, send("POST /v1/reset/daily/acme?idempotency_key=invoice-1", "forwarded"), `"cleared":7`, ""},
		{"header on a token bucket", nil, send("POST /v1/reset/login/192.0.2.1", "forwarded"), "", ""},
		{"header on a take", nil, send("POST /v1/take/daily/acme", "forwarded"), "", ""},

		{"restore over usage", []step{useDaily}, restore(""), "", addMerge},
		{"restore over a customer", []step{override("10")}, restore("?merge=false"), "", addMerge},
		{"restore over a top-up", []step{send("POST /v1/topup/daily/acme?tokens=5")}, restore(""), "", addMerge},
		{"restore over yesterday's usage", []step{useDaily, nextDay}, restore(""), "", addMerge},
		{"restore with merge", []step{useDaily}, restore("?merge=true"), `"buckets":1`, ""},
		{"restore over a reset", []step{useDaily, send("POST /v1/reset/daily/acme")}, restore(""), "", addMerge},
		{"restore after a denied take", []step{denied}, restore(""), "", ""},
		{"restore into an empty cluster", []step{send("GET /v1/buckets/credits/acme")}, restore(""), "", ""},

		{"block with host bits", nil, blockWide, "", "^400 .*correct the length, or write 192.0.0.0/2"},
		{"override with host bits", nil, send(`PUT /-/plans/ip=2001:db8::1%2F64 {"overrides":{"login":9}}`), "", "^400 .*write 2001:db8::/64"},
		{"import with host bits", nil, send("POST /-/plans ip,blocked\n192.0.2.1,abuse\n203.0.113.0/2,abuse\n"), "", "^400 .*line 3: .*correct the length"},
		{"unblock with host bits", []step{blockExact}, send(`PUT /-/plans/ip=203.0.113.0%2F2 {"blocked":""}`), "", ""},
		{"removal with host bits", []step{blockExact}, send("DELETE /-/plans/ip=203.0.113.0%2F2"), "", ""},
		{"block of a network", nil, send("PUT /-/plans/ip=203.0.113.0%2F24" + block), "", ""},
		{"block of an IPv6 address", nil, send("PUT /-/plans/ip=2001:db8::1" + block), "", ""},
		{"block of a key that is no address", nil, send("PUT /-/plans/user=203.0.113.0%2F2" + block), "", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			harness.Story(t, 1, rejectingLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
				o := nodes[0]
				time.Sleep(5 * time.Second)
				for _, prepare := range c.before {
					wantMatch(o, prepare(o), "^200 ")
				}
				if c.rejected == "" {
					wantMatch(o, c.do(o), "^200 .*"+c.accepted)
					return
				}
				state := func() string { return o.Send("GET /v1/usage?org=acme") + o.Send("GET /-/plans") }
				before := state()
				wantMatch(o, c.do(o), c.rejected)
				wantMatch(o, state(), "^"+regexp.QuoteMeta(before)+"$")
			})
		})
	}
}

func nextDay(o *harness.Operator) string {
	o.Stop()
	time.Sleep(24 * time.Hour)
	o.Start()
	time.Sleep(5 * time.Second)
	return o.Send("GET /readyz")
}

func wantMatch(o *harness.Operator, got, pattern string) {
	o.T.Helper()
	if !regexp.MustCompile(pattern).MatchString(got) {
		o.T.Errorf("got  %s\nwant %s", got, pattern)
	}
}

// The leader of strict limits is one of the two nodes, so the other has to ask it.
func TestEveryNodeRejectsMistakesInAStrictQuota(t *testing.T) {
	harness.Story(t, 2, rejectingLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		time.Sleep(5 * time.Second)
		nodes[0].OK("POST /v1/topup/credits/acme?tokens=50", "POST /v1/take/credits/acme?cost=40")
		time.Sleep(time.Second)
		for _, o := range nodes {
			o.Want("POST /v1/topup/monthly/acme?tokens=50", "^400 ")
			wantRedis(o, "RESET credits acme", "-ERR credits is a prepaid balance.*")
			o.Want("GET /v1/buckets/credits/acme", `"tokens":10,`)
			o.Want("GET /v1/limits", `"compatibility_level":2`)
		}
	})
}

// The node that gets the reset has not heard of the take, but the leader has.
func TestAResetOnAnotherNodeReturnsNoCreditsThatWereJustSpent(t *testing.T) {
	for _, query := range []string{"", "?idempotency_key=invoice-1"} {
		harness.Story(t, 3, rejectingLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
			time.Sleep(5 * time.Second)
			for i, o := range nodes {
				key := "org-" + strconv.Itoa(i)
				other := nodes[(i+1)%len(nodes)]
				other.Want("POST /v1/topup/credits/"+key+"?tokens=50", "^200 ", key)
				other.OK("PUT /-/plans/org=" + key + ` {"overrides":{"credits":10}}`)
				time.Sleep(time.Second)
				other.OK("POST /v1/take/credits/" + key + "?cost=40")
				o.Send("POST /v1/reset/credits/" + key + query)
				time.Sleep(time.Second)
				o.Want("GET /v1/buckets/credits/"+key, `"tokens":20,`)
			}
		})
	}
}
