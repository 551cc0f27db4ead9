package frontends

import (
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestEachValueOfARepeatedCookieCounts(t *testing.T) {
	f := startFrontEnds(t, `
keys: {session: {cookie: sid, hash: true, lowercase: true}}
limits: [{name: site, key: session, capacity: 100, window: lifetime}]
`)
	f.Call(t, "PUT", "/-/plans/session=stolen", `{"blocked":"unpaid"}`)
	ways := f.everyWay(t)
	for way, send := range ways {
		for cookies, want := range map[string]int{
			"sid=a; sid=b": 200, `sid=a; sid=A; sid="a"; sid=a; sid=a`: 200, "sid=; sid=b": 200, "sid=c; sid=d|Cookie: sid=e; sid=a": 200,
			"sid=a; sid=b; sid=c; sid=d; sid=e": 400, "sid=a; sid=stolen": 429, "sid=stolen; sid=z": 429,
		} {
			if got := send(fixture.SiteRequest("GET a.example /|Cookie: " + cookies)); got != want && (want != 429 || got != 403) {
				t.Errorf("%s, %s: status %d, want %d", cookies, way, got, want)
			}
		}
	}
	for value, requests := range map[string]int{"a": 3, "b": 2, "e": 1, "z": 0} {
		if used := f.used("site/" + value); used != float64(requests*len(ways)) {
			t.Errorf("%s has used %v, want %d from each front end", value, used, requests)
		}
	}
}

func TestARepeatedCookieIsRetriedAndRefundedForEachValue(t *testing.T) {
	f := startFrontEnds(t, `
keys: {session: {cookie: sid, hash: false}}
limits:
  - {name: plain, key: session, capacity: 100, window: lifetime}
  - {name: member, key: session, capacity: 100, window: lifetime}
  - {name: address, key: ip, capacity: 100, window: lifetime}
  - {name: first, key: session, capacity: 1, window: year, then: second}
  - {name: second, key: session, capacity: 100, window: lifetime}
groups: {site: [member, address]}
`)
	for name, counted := range map[string]string{"plain": "plain", "site": "member", "first": "second"} {
		for _, op := range []node.Op{node.OpTake, node.OpTake, node.OpRefund, node.OpRefund} {
			r := node.Request{Op: op, Limit: name, Cost: 3, IdempotencyKey: "k", HTTP: fixture.SiteRequest("GET a.example /|Cookie: sid=a; sid=b")}
			if res, err := f.Decide(r); err != nil || !res.Allowed {
				t.Fatalf("%s: %+v, %v", name, res, err)
			}
			want := 0.0
			if op == node.OpTake {
				want = map[string]float64{"plain": 3, "member": 3, "second": 2}[counted]
			}
			if a, b := f.used(counted+"/a"), f.used(counted+"/b"); a != want || b != want {
				t.Errorf("%s after operation %v: used %v and %v, want %v", counted, op, a, b, want)
			}
		}
	}
}

func TestABearerCredentialEndsAtWhiteSpace(t *testing.T) {
	for _, hash := range []string{"true", "false"} {
		f := startFrontEnds(t, "limits: [{name: site, key: {header: Authorization, hash: "+hash+"}, capacity: 100, window: lifetime, when: {path: /**}}]")
		sent := 0.0
		for _, value := range []string{"Bearer k", "Bearer k 1", "bearer  k\t2 3", "Bearer k\xa04", "Bearer\xa0k", "Bearer k\u00a05"} {
			for _, send := range f.everyWay(t) {
				send(fixture.SiteRequest("GET a.example /|Authorization: " + value))
				send(fixture.SiteRequest("GET a.example /|Authorization: Digest k 1"))
				sent++
			}
		}
		f.mustCall("POST", "/v1/take/site/Bearer%20k%206")
		if used := f.used("site/k"); used != sent+1 {
			t.Errorf("with hash: %s, the key has used %v, want %v", hash, used, sent+1)
		}
	}
}

func TestConflictingProxyHeadersAreEachMatched(t *testing.T) {
	f := startFrontEnds(t, "limits: [{name: site, key: ip, capacity: 0, when: [{path: /admin}, {method: PUT}, {query: debug}]}]")
	check := f.everyWay(t)["check"]
	for request, denied := range map[string]bool{
		"GET a.example /a|X-Original-URI: /b": false, "GET a.example /a|X-Original-Method: POST": false,
		"GET a.example /admin|X-Original-URI: /b": true, "GET a.example /a|X-Original-URI: /admin": true,
		"GET a.example /a|X-Original-URI: /a?debug=1": true, "PUT a.example /a|X-Original-Method: GET": true,
	} {
		if got := check(fixture.SiteRequest(request)); (got != http.StatusOK) != denied {
			t.Errorf("%s: status %d", request, got)
		}
	}
}

func TestEveryReadingOfACookieIsCheckedForBlocks(t *testing.T) {
	for _, key := range []string{"session", "[ip, session]"} {
		f := startFrontEnds(t, "keys: {session: {cookie: s_id, hash: true}}\nlimits: [{name: site, key: "+key+", capacity: 100, window: lifetime}]")
		f.Call(t, "PUT", "/-/plans/session=stolen", `{"blocked":"unpaid"}`)
		f.Call(t, "PUT", "/-/plans/session=two%20words", `{"blocked":"unpaid"}`)
		for way, send := range f.everyWay(t) {
			for cookies, blocked := range map[string]bool{
				"s_id=two%20words": true, "s_id=two+words": true, "s_id=two%2Bwords": false, "s_id=other+words": false,
				"s_id=a; S_ID=stolen": true, "s.id=%73tolen; s_id=a": true, "s_id=a; s_id=b; x=1 s_id=stolen": true,
				"s_id=stolen, x=1": true, `s_id="\163tolen"`: true,
				"s_id=a; S_ID=shared": false, "s_id=a; s_ids=stolen; x=stolen": false, "s_id=a; S_ID=; s_id[a]=1; s_id[b]=2; s_id[c]=3; s_id[d]=4": false,
			} {
				got := send(fixture.SiteRequest("GET a.example /|Cookie: " + cookies))
				denied := got == 403 || got == 429
				if blocked && !denied || !blocked && got != 200 {
					t.Errorf("%s, %s: status %d", cookies, way, got)
				}
			}
		}
		if key == "session" && f.used("site/shared") != 0 {
			t.Error("visitors share a bucket because of another cookie")
		}
	}
}

func TestTheCookieThatMatchesAConditionIsAlsoTheKey(t *testing.T) {
	f := startFrontEnds(t, "limits: [{name: site, key: {cookie: s_id}, when: {cookie: s_id}, capacity: 100, window: lifetime}]")
	for way, send := range f.everyWay(t) {
		for _, cookies := range []string{"S_ID=a", "s.id=a", "x=1, s_id=a", "s_id=; S_ID=a", "S_ID=", "s_id=", "s_id", `s_id=""`, `S_ID=""`, "s_id[x]=a", "s_id[x]="} {
			before := f.used("site/a")
			if got := send(fixture.SiteRequest("GET a.example /|Cookie: " + cookies)); got != 200 || (f.used("site/a") > before) != strings.HasSuffix(cookies, "=a") {
				t.Errorf("%s, %s: status %d, and usage went from %v to %v", cookies, way, got, before, f.used("site/a"))
			}
		}
	}
}
