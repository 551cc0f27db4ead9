package accounts

import (
	"crypto/sha256"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
)

const hashedLimits = `limits:
  - {name: quota, key: {header: X-Key, hash: true}, capacity: 1000, window: day}
  - {name: pair, key: [org, {header: X-Key, hash: true}], capacity: 1000, window: day}
plans: {pro: {quota: 5000, pair: 5000}}`

func hashOf(secret string) string { return string(api.AppendHash(nil, secret)) }

func hashedStory(t *testing.T, story func(a *harness.Operator)) {
	harness.Story(t, 1, hashedLimits, func(_ *memnet.Network, nodes []*harness.Operator) { story(nodes[0]) })
}

func TestAnExplicitHashNamesACustomerWithoutUsage(t *testing.T) {
	hashedStory(t, func(a *harness.Operator) {
		short, full := "sha256:"+hashOf("ann"), fmt.Sprintf("SHA256:%X", sha256.Sum256([]byte("ann")))
		a.OK("POST /v1/topup/quota?tokens=1&x-key="+short, "POST /v1/topup/quota/"+full+"?tokens=20", "PUT /-/plans/x-key="+full+"?plan=pro",
			"POST /v1/topup/pair?tokens=300&org=acme&x-key="+short, "POST /v1/topup/pair/acme|"+short+"?tokens=4000")
		a.Want("POST /v1/topup/quota?tokens=500&x-key="+short, "^200", "revoked")
		a.OK("DELETE /v1/topup/quota?id=revoked&x-key="+short, "POST /v1/take/quota?x-key=ann&cost=3000")
		a.Want("GET /v1/buckets/pair?org=acme&x-key=ann", `"capacity":5000,.*"topped_up":4300`)
		a.Want("GET /v1/buckets/quota?x-key="+short, `"used":3000`)
		a.Want("GET /-/plans/x-key="+short, `"plan":"pro"`)
		a.WantUsage("x-key="+short, 3000, 21)
		a.OK("POST /v1/reset/quota?x-key=" + short)
		a.WantUsage("x-key=ann", 0, 21)
		a.OK("POST /-/erase/x-key=" + short)
		a.WantUsage("x-key=ann", 0, 0)

		for _, call := range []string{"POST /v1/topup/quota?tokens=1&x-key=", "POST /v1/reset/quota/", "GET /v1/usage?x-key=", "DELETE /-/plans/x-key=", "POST /-/erase/x-key="} {
			a.Want(call+short[:20], "^400 .*invalid hash")
		}
	})
}

// Whoever has seen an export must not be able to spend with its hashes.
func TestAnExplicitHashUsesNoTokensOfItsCustomer(t *testing.T) {
	hashedStory(t, func(a *harness.Operator) {
		explicit := "sha256:" + hashOf("ann")
		for _, verb := range []string{"take", "reserve", "charge"} {
			a.OK("POST /v1/"+verb+"/quota?cost=1&x-key="+explicit, "POST /v1/"+verb+"/quota/"+explicit+"?cost=1")
		}
		a.WantUsage("x-key=ann", 0, 0)
		a.WantUsage("x-key=sha256:"+hashOf(explicit), 6, 0)
	})
}

func TestABareHashWorksWhileTheCustomerIsKnown(t *testing.T) {
	hashedStory(t, func(a *harness.Operator) {
		a.OK("POST /v1/take/quota?x-key=yesterday")
		harness.RestartAfter(24*time.Hour, a.Machine)
		a.OK("POST /v1/take/quota?x-key=reset", "POST /v1/reset/quota?x-key="+hashOf("reset"), "POST /v1/topup/quota?tokens=1&x-key=buyer",
			"PUT /-/plans/x-key=blocked?blocked=unpaid")
		for _, secret := range []string{"yesterday", "reset", "buyer", "blocked"} {
			a.OK("POST /v1/topup/pair?tokens=500&org=acme&x-key="+hashOf(secret), "PUT /-/plans/x-key="+hashOf(secret)+"?plan=pro")
			a.Want("GET /v1/buckets/pair?org=acme&x-key="+secret, `"capacity":5000,.*"topped_up":500\b`)
			a.Want("GET /-/plans/x-key="+hashOf(secret), `"plan":"pro"`)
		}
		a.OK("POST /v1/topup/quota?tokens=500&x-key=" + hashOf("reset"))
		a.WantUsage("x-key=reset", 0, 500)
	})
}

func TestHexDigitsOfAnUnknownCustomerAreTheSecret(t *testing.T) {
	hashedStory(t, func(a *harness.Operator) {
		const said = `"read_as":"secret"`
		for _, c := range []struct{ call, body, says, leaves string }{
			{"PUT /-/plans/x-key=KEY?plan=pro", "", said, `"capacity":5000`},
			{"PUT /-/plans/x-key=KEY?blocked=unpaid", "", said, `"blocked":true`},
			{"PUT /-/plans/x-key=KEY", `{"overrides":{"quota":77}}`, said, `"capacity":77`},
			{"POST /v1/topup/quota?tokens=50&x-key=KEY", "", said, `"topped_up":`},
			{"POST /v1/topup/pair?tokens=50&org=acme&x-key=KEY", "", said, `"topped_up":`},
			{"POST /-/plans", "x-key,plan\nann,pro\nKEY,pro\n", `"warnings":["line 3: `, `"capacity":5000`},
			{"DELETE /-/plans/x-key=KEY", "", said, ""},
			{"GET /-/plans/x-key=KEY", "", said, ""},
			{"GET /v1/usage?x-key=KEY", "", said, ""},
			{"GET /v1/buckets/quota?x-key=KEY", "", said, ""},
			{"POST /v1/reset/quota?x-key=KEY", "", said, ""},
			{"POST /-/erase/x-key=KEY", "", said, ""},
		} {
			secret := hashOf(c.call)
			send := func(value string) string {
				return a.Do(strings.Replace(c.call, "KEY", value, 1), strings.Replace(c.body, "KEY", value, 1))
			}
			if got := send(secret); !strings.Contains(got, c.says) || strings.Contains(got, secret) {
				t.Errorf("%s: %s; want %s, and not the secret", c.call, got, c.says)
			}
			a.Want("GET /v1/usage?org=acme&x-key=sha256:"+hashOf(secret), c.leaves)
			a.Send("POST /v1/take/quota?x-key=" + secret)
			for _, certain := range []string{secret, "sha256:" + hashOf("new "+c.call), "not-hex"} {
				if got := send(certain); strings.Contains(got, c.says) {
					t.Errorf("%s with %s: %s", c.call, certain, got)
				}
			}
		}
	})
}

func TestAStartingNodeDoesNotTakeAKnownHashForASecret(t *testing.T) {
	harness.Story(t, 3, hashedLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
		a, c := nodes[0], nodes[2]
		c.Stop()
		a.OK("POST /v1/take/quota?x-key=ann")
		time.Sleep(time.Second)
		c.Launch()
		for strings.HasPrefix(c.Send("POST /v1/topup/quota?tokens=50&x-key="+hashOf("ann")), "503") {
			time.Sleep(time.Millisecond)
		}
		a.WantUsage("x-key=ann", 1, 50)
	})
}

func TestAWriteForAnAmbiguousValueIsRejected(t *testing.T) {
	hashedStory(t, func(a *harness.Operator) {
		value := hashOf("ann")
		topUp, plan, reset := "POST /v1/topup/quota?tokens=500&x-key="+value, "PUT /-/plans/x-key="+value+"?plan=pro", "POST /v1/reset/quota?x-key="+value
		rejected := func(calls ...string) {
			t.Helper()
			for _, call := range calls {
				if got := a.Want(call, "^400 .*sha256:HASH"); strings.Contains(got, value) {
					t.Errorf("the response repeats what may be a secret: %s", got)
				}
			}
		}
		a.OK(reset, "POST /v1/take/quota?x-key="+value, topUp, plan) // it is an API key
		a.WantUsage("x-key="+value, 1, 500)
		a.OK("POST /v1/take/quota?x-key=ann") // and the hash of another
		rejected(topUp, plan, "DELETE /-/plans/x-key="+value)
		a.OK(reset)
		a.WantUsage("x-key=ann", 1, 0)
	})
}

const hexSecret = "00000000000000000000000000000001"

func TestAHexSecretFromBeforeHashingIsNoHash(t *testing.T) {
	harness.Story(t, 2, strings.ReplaceAll(hashedLimits, ", hash: true", ""), func(_ *memnet.Network, nodes []*harness.Operator) {
		a, customer := nodes[1], "x-key="+hexSecret
		nodes[0].OK("PUT /-/plans/" + customer + "?plan=pro")
		a.Want("GET /-/plans", customer)
		a.Reload(2, hashedLimits)
		time.Sleep(time.Second)
		for _, call := range []string{"GET /-/plans", "POST /v1/topup/quota?tokens=50&" + customer, "POST /v1/take/quota?cost=3000&" + customer,
			"PUT /-/plans/" + customer + "?plan=pro", "GET /v1/usage?" + customer} {
			if got := a.Want(call, "^200"); strings.Contains(got, hexSecret) {
				t.Errorf("%s shows the secret: %s", call, got)
			}
		}
		a.WantUsage(customer, 3000, 50)
	})
}
