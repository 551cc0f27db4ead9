package accounts

import (
	"crypto/sha256"
	"fmt"
	"net/url"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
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

// Someone who has seen the hashed keys in an export must not be able to spend the customers' tokens
// with them.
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
		a.OK(reset, "POST /v1/take/quota?x-key="+value, topUp, plan) // now the value is an API key
		a.WantUsage("x-key="+value, 1, 500)
		a.OK("POST /v1/take/quota?x-key=ann") // now it is also the hash of another API key
		rejected(topUp, plan, "DELETE /-/plans/x-key="+value, "POST /-/erase/x-key="+value)
		a.OK(reset)
		a.WantUsage("x-key=ann", 1, 0)
	})
}

const hexSecret = "00000000000000000000000000000001"

func TestAHexSecretFromBeforeHashingIsNoHash(t *testing.T) {
	harness.Story(t, 2, strings.ReplaceAll(hashedLimits, "hash: true", "hash: false"), func(_ *memnet.Network, nodes []*harness.Operator) {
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

// The second customer's API key equals the hash of the first customer's key. An erasure by hash
// must cover only one of them.
func TestAnErasureByHashCoversOneCustomer(t *testing.T) {
	seeds.SkipSlow(t)
	hashes := []string{hashOf("ann"), hashOf(hashOf("ann"))}
	for _, planned := range [][]int{{}, {0}, {1}, {0, 1}, {1, 0}} {
		for erased := range hashes {
			t.Run(fmt.Sprint(planned, erased), func(t *testing.T) {
				harness.Story(t, 2, hashedLimits, func(_ *memnet.Network, nodes []*harness.Operator) {
					a, plans := nodes[0], [2]string{}
					name := func(i int) string { return "x-key=sha256:" + hashes[i] }
					a.OK("POST /v1/topup/quota?tokens=50&"+name(0), "POST /v1/topup/quota?tokens=50&"+name(1))
					for _, i := range planned {
						a.OK("PUT /-/plans/" + name(i) + "?plan=pro")
						plans[i] = "pro"
					}
					a.Restart()
					a.Want("POST /-/erase/"+name(erased), `"customer":"x-key=`+hashes[erased])
					a.Restart()
					for _, o := range nodes {
						o.WantUsage(name(erased), 0, 0)
						o.WantUsage(name(1-erased), 0, 50)
						o.Want("GET /-/plans/"+name(1-erased), `"plan":"`+plans[1-erased]+`"`)
						if got := o.Do("GET /-/plans", ""); strings.Contains(got, hashes[erased]) {
							t.Errorf("the erased customer is listed: %s", got)
						}
					}
				})
			})
		}
	}
}

func TestAccountsFromBeforeHashingAreExportedAndErasedByHash(t *testing.T) {
	plain := strings.ReplaceAll(hashedLimits, "hash: true", "hash: false")
	for _, c := range [][2]string{{"ann", "ann"}, {hexSecret, hexSecret}, {hexSecret, "sha256:" + hashOf(hexSecret)}} {
		harness.Story(t, 1, plain, func(_ *memnet.Network, nodes []*harness.Operator) {
			a, customer := nodes[0], "x-key="+c[0]
			a.OK("PUT /-/plans/"+customer+"?plan=pro", "POST /v1/take/quota?"+customer)
			a.Reload(2, hashedLimits)
			a.OK("POST /v1/take/quota?" + customer)
			a.Want("GET /-/plans", hashOf(c[0])+`.*"hashed":true`)
			a.Want("POST /-/erase/x-key="+c[1], `"customer":"x-key=`+hashOf(c[0]))
			a.WantUsage(customer, 0, 0)
			a.Reload(3, plain)
			a.WantUsage(customer, 0, 0)
		})
	}
}

func TestWhatResemblesAHashIsReportedAsASecret(t *testing.T) {
	const said = `"read_as":"secret"`
	for _, value := range []string{hashOf("ann"), strings.ToUpper(hashOf("ann")), fmt.Sprintf("%x", sha256.Sum256([]byte("ann")))} {
		hashedStory(t, func(a *harness.Operator) {
			topUp := "POST /v1/topup/quota?tokens=50&x-key=" + value
			a.Want("GET /-/plans/x-key="+value, said)
			if value != hashOf("ann") { // in a path, this value is read as a hash
				a.Want("GET /v1/buckets/quota/"+value, said)
			}
			a.Want(topUp, said, "welcome")
			a.Want(topUp, `"again":true.*`+said, "welcome")
			a.OK("POST /v1/take/quota?x-key=" + value)
			a.WantUsage("x-key="+value, 1, 50)
			if got := a.Send(topUp, "welcome"); strings.Contains(got, said) {
				t.Errorf("the secret is in use: %s", got)
			}
		})
	}
}

func TestSpacesAroundAnExplicitHashAreIgnored(t *testing.T) {
	hashedStory(t, func(a *harness.Operator) {
		a.OK("POST /v1/topup/quota?tokens=50&x-key=%20sha256:"+hashOf("ann"), "POST /v1/topup/quota/%20sha256:"+hashOf("ann")+"%20?tokens=1")
		a.WantUsage("x-key=ann", 0, 51)
		a.Want("POST /v1/topup/quota?tokens=50&x-key=%20sha256:abc", `"read_as":"secret"`)
	})
}

func TestAnImportedUsageExportNamesCustomersByHash(t *testing.T) {
	hashedStory(t, func(a *harness.Operator) {
		a.OK("POST /v1/take/quota?x-key=" + hexSecret)
		const cells = ",quota,pro,1,0,4999,5000,0,day,,,false,false,false\n"
		a.Do("POST /-/plans", "x-key,"+strings.Join(api.UsageColumns(), ",")+"\n"+hashOf("ann")+cells+hexSecret+cells+"bob"+cells)
		for _, secret := range []string{"ann", hexSecret, "bob"} {
			a.Want("GET /-/plans/x-key=sha256:"+hashOf(secret), `"plan":"pro"`)
		}
	})
}

func TestAPlanCanBeLoadedUnderAHashBeforeHashing(t *testing.T) {
	harness.Story(t, 1, strings.ReplaceAll(hashedLimits, "hash: true", "hash: false"), func(_ *memnet.Network, nodes []*harness.Operator) {
		a, hash, secret := nodes[0], "x-key="+hashOf("ann"), "x-key="+hexSecret
		a.OK("PUT /-/plans/"+hash+"?plan=pro", "PUT /-/plans/"+secret+"?plan=pro", "POST /v1/take/quota?"+secret)
		a.Reload(2, hashedLimits)
		a.OK("POST /v1/take/quota?cost=3000&x-key=ann", "POST /v1/topup/quota?tokens=50&"+hash)
		a.WantUsage(hash, 3000, 50)
		for _, call := range []string{"PUT /-/plans/" + secret + "?plan=pro", "GET /-/plans"} {
			if got := a.Want(call, "^200"); strings.Contains(got, hexSecret) {
				t.Errorf("%s shows the secret: %s", call, got)
			}
		}
		a.OK("PUT /-/plans/" + hash + ` {"overrides":{"quota":7000}}`)
		a.Want("GET /v1/buckets/quota?x-key=ann", `"capacity":7000`)
		a.OK("POST /-/erase/" + hash)
		a.Want("GET /v1/buckets/quota?x-key=ann", `"used":0,.*"capacity":1000`)
	})
}

// However a known customer's digest or key is pasted, the write reaches that customer.
func TestAPastedDigestReachesItsCustomer(t *testing.T) {
	const secret = "9f86d081884c7d659a2feaa0c55ad015"
	full := fmt.Sprintf("%x", sha256.Sum256([]byte(secret)))
	for _, value := range []string{secret, full[:32], strings.ToUpper(full[:32]), full, strings.ToUpper(full), full + "  -", "sha256-" + full, "0x" + full} {
		hashedStory(t, func(a *harness.Operator) {
			pasted, ann := url.PathEscape(value), "x-key=sha256:"+full
			a.OK("POST /v1/take/quota?cost=7&x-key="+secret, "POST /v1/topup/quota?tokens=1&x-key="+pasted, "POST /v1/topup/quota/"+pasted+"?tokens=20")
			a.WantUsage(ann, 7, 21)
			for _, reset := range []string{"POST /v1/reset/quota?x-key=" + pasted, "POST /v1/reset/quota/" + pasted} {
				a.OK("POST /v1/take/quota?x-key="+secret, reset)
				a.WantUsage(ann, 0, 21)
			}
			a.OK("POST /v1/topup/pair/acme|"+pasted+"?tokens=300", "PUT /-/plans/x-key="+pasted+"?plan=pro")
			a.Want("GET /v1/buckets/pair?org=acme&"+ann, `"capacity":5000,.*"topped_up":300`)
			a.OK("POST /-/erase/x-key=" + pasted)
			a.WantUsage(ann, 0, 0)
		})
		for _, call := range []string{"PUT /-/plans/x-key=" + url.PathEscape(value) + "?blocked=unpaid", "POST /-/plans x-key,blocked\n" + value + ",unpaid"} {
			hashedStory(t, func(a *harness.Operator) { // only a composite key knows the customer
				take := "POST /v1/take/pair?org=acme&x-key=" + secret
				a.OK(take, call)
				a.Want(take, "^403")
			})
		}
	}
}
