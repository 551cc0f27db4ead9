package frontends

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/node/nodetest/inside"
)

// This file tests combinations of settings that TestEveryFrontEndDecidesAlike cannot express.

const orgKey = "keys: {org: {header: X-Org}}\n"

// expect fails unless a text matches a pattern.
func (f *frontEnds) expect(text, pattern string) {
	f.t.Helper()
	if !regexp.MustCompile(pattern).MatchString(text) {
		f.t.Errorf("got  %s\nwant %s", text, pattern)
	}
}

// commands returns the replies of the Redis port in one line.
func (f *frontEnds) commands(lines ...string) string {
	return fixture.RedisReplies(f.t, f.address, strings.Join(lines, "\r\n")+"\r\nQUIT\r\n")
}

func TestADenialInABatchAffectsOnlyItsTake(t *testing.T) {
	f := startFrontEnds(t, orgKey+"limits: [{name: quota, key: org, capacity: 10, window: lifetime}]\nplans: {small: {quota: 2}}")
	f.mustCall("PUT", "/-/plans/org=bad?blocked=unpaid")
	f.mustCall("PUT", "/-/plans/org=small?plan=small")
	const takes = `"takes":[{"limit":"quota","key":"ann"},{"limit":"quota","key":"small","cost":3},{"limit":"quota","key":"bad"}`
	f.expect(f.Call(t, "POST", "/v1/take", `{"atomic":true,`+takes+`]}`).Text, `"status":403,"detail":"takes\[2\]: org=bad is blocked","code":"other","reason":"blocked"`)
	f.expect(f.Call(t, "POST", "/v1/take", `{`+takes+`,{"limit":"quota","key":"ann","cost":11}]}`).Text, `"status":400,"detail":"takes\[3\]: 11 tokens`)
	f.expect(f.Call(t, "POST", "/v1/take", `{`+takes+`]}`).Text, `"allowed":true,.*"reason":"exceeds_capacity".*"reason":"blocked"`)
	if used := f.used("quota/ann"); used != 1 {
		t.Errorf("the other customer has used %v, want 1", used)
	}
}

// An address is hashed in the bucket's key if the path beside it is long. Exemptions and blocks
// must still match the address.
func TestPolicySeesThePartsOfALongKey(t *testing.T) {
	f := startFrontEnds(t, `
keys: {page: {path: 2}}
limits: [{name: pages, key: [ip, page], capacity: 1, refill_rate: 1/d, exempt: [10.0.0.0/8]}]
envoy: {domains: {edge: [{match: [{key: ip}, {key: page}], limit: pages}, {match: [{key: ip}], limit: pages}]}}`)
	f.mustCall("PUT", "/-/plans/ip=10.0.0.2?blocked=unpaid")
	path := "/" + strings.Repeat("a", 300)
	for ip, want := range map[string]string{"10.0.0.1": "200 200 OK OK", "10.0.0.2": "403 429 OVER_LIMIT OVER_LIMIT"} {
		for range 2 {
			got := fmt.Sprint(f.Call(t, "POST", "/v1/take/pages?ip="+ip+"&page="+path, "").StatusCode,
				f.Call(t, "GET", "/v1/check/pages", "", "X-Forwarded-For", ip, "X-Original-Uri", path).StatusCode,
				f.envoy.Ask("edge", fixture.Descriptor("ip", ip, "page", path)).OverallCode, f.envoy.Ask("edge", fixture.Descriptor("ip", ip)).OverallCode)
			if got != want {
				t.Errorf("%s: %s, want %s", ip, got, want)
			}
		}
	}
}

const hashedThrottle = "limits: [{name: throttle, key: {header: X-Key, hash: true}, capacity: 1000, refill_rate: 100, sized_by: caller}]"

func TestThrottleKeepsOnlyTheHashOfASecretKey(t *testing.T) {
	f := startFrontEnds(t, hashedThrottle)
	f.expect(f.commands("CL.THROTTLE sk-secret 9 1 3600 4", "TAKE throttle sk-secret capacity=10 refill_rate=1/h"), `^\*5 :0 :10 :6 .*\*5 :0 :10 :5 `)
	f.mustCall("POST", "/-/snapshot")
	wantNoSecret(t, f.Config.DataDir)
}

// An earlier release stored the secret keys of a caller-sized limit without hashing them. A node
// must hash such a key when it loads the bucket.
func TestAStoredSecretKeyOfASizedLimitIsHashed(t *testing.T) {
	c := fixture.WithFile(t, fixture.Config(t), hashedThrottle)
	n, _, stop := nodetest.Start(t, c, inside.New)
	l, err := n.Find("throttle").In(limit.Size{Capacity: 10 * crdt.Token, Rate: fixture.MustRate(t, "1/h")})
	if err != nil {
		t.Fatal(err)
	}
	n.Draw([]limiter.Ask{{Key: l.SizedKey("sk-secret"), Decision: limiter.Decision{Limit: l, Cost: 4}}}) // Draw does not normalize keys
	stop()
	n, _, stop = nodetest.Start(t, c, inside.New)
	if res, err := n.Decide(node.Request{Limit: "throttle", Key: "sk-secret", Capacity: 10, RefillRate: "1/h"}); err != nil || res.Remaining != 5 {
		t.Errorf("%+v, %v; want 5 remaining", res, err)
	}
	stop()
	wantNoSecret(t, c.DataDir)
}

func wantNoSecret(t *testing.T, dir string) {
	t.Helper()
	hashes := 0
	err := filepath.WalkDir(dir, func(name string, _ os.DirEntry, err error) error {
		text, _ := os.ReadFile(name)
		if strings.Contains(string(text), "sk-secret") {
			t.Errorf("%s has the key in clear", name)
		}
		hashes += strings.Count(string(text), string(api.AppendHash(nil, "sk-secret")))
		return err
	})
	if err != nil || hashes == 0 {
		t.Errorf("the hash is stored %d times: %v", hashes, err)
	}
}

const throttleLimit = "limits: [{name: throttle, capacity: 100000, refill_rate: 10000, sized_by: caller}]\n"

func TestThrottleWithAQuantityOfZeroOnlyReads(t *testing.T) {
	f := startFrontEnds(t, throttleLimit)
	f.expect(f.commands("CL.THROTTLE ann 0 1 60", "CL.THROTTLE ann 0 1 60 0"), ` \*5 :0 :1 :0 :-1 :[1-6]?\d \+OK`)
	f.mustCall("PUT", "/-/plans/key=ann?blocked=unpaid")
	f.expect(f.commands("CL.THROTTLE ann 0 1 60 0", "CL.THROTTLE ann 0 1 60"), `^(\*5 :1 :1 :0 :-1 :-1 ){2}`)
	f.expect(f.commands("TAKE throttle ann 0", "TAKE throttle ann -1", "TAKE throttle ann 1.5"), `^(-ERR cost must be an integer from 1 to \d+ ){3}`)
}

// Without a burst, the bucket refills several times within one tick of the refill clock.
func TestACallerBelowItsRateIsAllowedBetweenTicks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, _, stop := nodetest.Start(t, fixture.WithFile(t, fixture.Config(t).Embedded(), throttleLimit), inside.New)
		for pause, want := range map[time.Duration]int{12 * time.Millisecond: 200, 5 * time.Millisecond: 100} {
			allowed := 0
			for range 200 {
				if res, _ := n.Decide(node.Request{Limit: "throttle", Key: pause.String(), Capacity: 1, RefillRate: "100"}); res.Allowed {
					allowed++
				}
				time.Sleep(pause)
			}
			if allowed != want {
				t.Errorf("100 a second, a call every %v: %d of 200 allowed, want %d", pause, allowed, want)
			}
		}
		stop()
		time.Sleep(time.Minute) // for memberlist's last goroutines
	})
}

func TestReadingASizedBucketNeedsItsRate(t *testing.T) {
	f := startFrontEnds(t, throttleLimit)
	f.commands("CL.THROTTLE ida 4 5 900 5")
	for version := range uint64(2) {
		f.expect(f.Call(t, "GET", "/v1/buckets/throttle/ida", "").Text, `"status":400,.*refill_rate=20/h`)
		f.expect(f.mustCall("GET", "/v1/buckets/throttle/ida?capacity=5&refill_rate=20/h"), `"tokens":0,`)
		f.expect(f.mustCall("GET", "/v1/buckets/throttle/bob"), `"tokens":100000,`)
		if err := f.Replace(f.Config.Limits, version+1); err != nil {
			t.Fatal(err)
		}
	}
}

func TestASizedLimitReportsItsRefill(t *testing.T) {
	f := startFrontEnds(t, throttleLimit)
	f.expect(f.Call(t, "GET", "/v1/stats", "", "Authorization", fixture.OperatorBearer(t, &f.Config)).Text, `"refill":10000,`)
	f.Scrape(t, `token_bucket_refill_rate{bucket="throttle"} 10000`, `token_bucket_config_refill_rate{bucket="throttle"} 10000`)
}

func TestEnvoyOverridesAreClamped(t *testing.T) {
	f := startFrontEnds(t, throttleLimit+"envoy: {domains: {edge: [{match: [{key: tenant}], limit: throttle}]}}")
	for i, c := range []struct {
		override *fixture.OverridePB
		want     string
	}{
		{&fixture.OverridePB{RequestsPerUnit: 2, Unit: typev3.RateLimitUnit_SECOND, UnitMultiplier: wrapperspb.UInt32(30)}, `^OK .*q=2;w=30"`},
		{&fixture.OverridePB{Unit: typev3.RateLimitUnit_MINUTE}, `^OVER_LIMIT .*exceeds_capacity`},
		{&fixture.OverridePB{RequestsPerUnit: 200_000, Unit: typev3.RateLimitUnit_MONTH}, `^OK .*q=100000;w=1296000"`},
		{&fixture.OverridePB{RequestsPerUnit: 4_000_000, Unit: typev3.RateLimitUnit_SECOND}, `^OK .*q=100000;w=10"`},
	} {
		d := fixture.Descriptor("tenant", fmt.Sprint(i))
		d.Limit = c.override
		r := f.envoy.Ask("edge", d)
		f.expect(fmt.Sprint(r.OverallCode, r.ResponseHeadersToAdd), c.want)
	}
}

func TestAFullPoolIsCountedAndHasAUnit(t *testing.T) {
	f := startFrontEnds(t, orgKey+"limits: [{name: gpu, key: org, capacity: 4, in_flight: true}]")
	for range 9 {
		f.expect(f.Call(t, "POST", "/v1/reserve/gpu/ann", "").Header.Get(api.HeaderPolicy), `^"gpu";q=4;qu="concurrent-requests"$`)
	}
	f.Scrape(t, `token_bucket_takes_total{bucket="gpu",result="allowed"} 4`, `token_bucket_takes_total{bucket="gpu",result="rejected"} 5`,
		`token_bucket_current_tokens{bucket="gpu"} 0`, `token_bucket_dry_keys{bucket="gpu"} 1`)
}

func TestUsageAcceptsCustomersAsTheyAreListed(t *testing.T) {
	f := startFrontEnds(t, `
keys: {token: {header: X-Token, hash: true}}
limits: [{name: day, key: token, capacity: 10, window: lifetime}, {name: net, key: ip, capacity: 10, window: lifetime}]
plans: {pro: {day: 100, net: 100}}`)
	for limit, customer := range map[string]string{"day": "token=plum-7", "net": "ip=2001:db8::1"} {
		listed := strings.Split(f.mustCall("PUT", "/-/plans/"+customer+"?plan=pro"), `"`)[3]
		f.mustCall("POST", "/v1/take/"+limit+"?cost=90&"+customer)
		for _, name := range []string{customer, listed} {
			f.expect(f.mustCall("GET", "/v1/usage?"+name), `"plan":"pro","used":90,`)
		}
		f.mustCall("DELETE", "/-/plans/"+listed)
		f.expect(f.mustCall("GET", "/-/plans/"+customer), `"plan":""`)
	}
}

// Whether a bucket may be evicted depends on its own rate, and not on that of the key that needs
// the room.
func TestFastBucketsDoNotEvictEmptySlowOnes(t *testing.T) {
	f := startFrontEnds(t, orgKey+`
limits:
  - {name: calls, key: org, capacity: 10, refill_rate: 1/h, max_buckets: 200}
  - {name: sized, key: org, capacity: 1000, refill_rate: 1000, max_buckets: 200, sized_by: caller}
plans: {pro: {calls: {capacity: 1000, refill_rate: 1000}}}`)
	slow := func(i int) [2]node.Request {
		key := fmt.Sprint("free", i)
		return [2]node.Request{{Limit: "calls", Key: key, Cost: 10}, {Limit: "sized", Key: key, Cost: 10, Capacity: 10, RefillRate: "1/h"}}
	}
	for i := range 50 {
		f.mustCall("PUT", fmt.Sprintf("/-/plans/org=pro%d?plan=pro", i))
	}
	for i := range 200 {
		for _, r := range slow(i) {
			f.Decide(r)
		}
	}
	since := f.Node.Refill().Reading(crdt.Quorum)
	nodetest.Eventually(t, "the fast rate would have refilled them", func() bool {
		return f.Node.Refill().Reading(crdt.Quorum)-since > crdt.Instant(20*time.Millisecond)
	})
	for i := range 50 {
		f.Take("calls", fmt.Sprint("pro", i), 10)
		f.Take("sized", fmt.Sprint("pro", i), 10)
	}
	for i := range 200 {
		for _, r := range slow(i) {
			if res, err := f.Decide(r); err != nil || res.Allowed {
				t.Fatalf("%s of %s is full again: %+v, %v", r.Key, r.Limit, res, err)
			}
		}
	}
}

func TestASingleTakeAllocatesNothing(t *testing.T) {
	n, err := inside.New(fixture.WithFile(t, fixture.Config(t), orgKey+`
limits:
  - {name: plain, key: org, capacity: 1000000, refill_rate: 1}
  - {name: address, key: ip, capacity: 1000000, refill_rate: 1, exempt: [10.0.0.0/8]}
  - {name: tokens, key: org, capacity: 1000000, refill_rate: 1, counts: tokens}
plans: {pro: {plain: 2000000}}`))
	if err != nil {
		t.Fatal(err)
	}
	if _, err := n.Customers().Set("org", "192.0.2.1", func(string, string) (string, string) { return "pro", "" }); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"plain", "address", "tokens"} {
		got := fixture.Allocations(func() {
			d, err := n.Take(name, "192.0.2.1", 1)
			res, err2 := n.Decide(node.Request{Limit: name, Key: "192.0.2.1", Cost: 1})
			if !d.Allowed || !res.Allowed {
				t.Fatal(err, err2)
			}
		})
		if got > 0 {
			t.Errorf("%s: %v allocations", name, got)
		}
	}
}
