package frontends

import (
	"context"
	"net/netip"
	"regexp"
	"strings"
	"testing"

	ratelimitv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc/metadata"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/seeds"
)

const auditedLimits = `
version: 1
keys: {org: {header: X-Org}, user: {header: X-User}, api_key: {header: X-Key, hash: true}}
limits:
  - {name: quota, key: org, capacity: 1000, window: 3650d}
  - {name: login, key: [org, user], capacity: 1, refill_rate: 1/d, lockout: 1h}
  - {name: keyed, key: api_key, capacity: 1000, window: 3650d}
groups: {both: [quota, login]}
plans: {pro: {quota: 5000}}
envoy: {domains: {edge: [{match: [{key: org}], limit: quota}]}}
`

// audited is a node whose audit log a test reads.
type audited struct {
	harness.Running
	t    *testing.T
	log  *program.Output
	seen int
}

func startAudited(t *testing.T) *audited {
	a := &audited{t: t, log: new(program.Output)}
	c := fixture.WithFile(t, fixture.WithTokens(t), auditedLimits)
	c.Logger, c.Redis, c.TrustedProxies = fixture.TextLogger(a.log), "127.0.0.1:0", []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	a.Running = harness.StartNode(t, c)
	return a
}

// send sends "METHOD PATH [BODY]" with the weakest token that it needs, and returns the body of the
// response.
func (a *audited) send(request string, headers ...string) string {
	a.t.Helper()
	words, token := append(strings.SplitN(request, " ", 3), ""), fixture.ClientsToken
	if strings.HasPrefix(words[1], "/-/") {
		token = fixture.OperatorsToken
	}
	return fixture.Call(a.t, words[0], "http://"+a.HTTPAddr+words[1], words[2], append(headers, "Authorization", "Bearer "+token)...).Text
}

var (
	auditLine = regexp.MustCompile(`msg="audit: .*? action=(.*)`)
	varying   = regexp.MustCompile(`(peer=127.0.0.1):\d+|(made|blocked_until)=\S+`)
)

// lines returns the audit lines that were logged since the last call. Each is cut to the text after
// "action=", without port numbers and times.
func (a *audited) lines() (lines []string) {
	text := a.log.String()
	for _, m := range auditLine.FindAllStringSubmatch(text[a.seen:], -1) {
		lines = append(lines, varying.ReplaceAllString(m[1], "$1$2"))
	}
	a.seen = len(text)
	return lines
}

func (a *audited) want(lines ...string) {
	a.t.Helper()
	if got, want := strings.Join(a.lines(), "\n"), strings.Join(lines, "\n"); got != want {
		a.t.Errorf("got:\n%s\nwant:\n%s", got, want)
	}
}

const (
	byAPI      = " via=http credential=api peer=127.0.0.1"
	byOperator = " via=http credential=operator peer=127.0.0.1"
	acmeQuota  = ` customer="org=acme" limit=quota`
	annLogin   = ` customer="org=acme user=ann" limit=login`
)

func TestAuditLogHasEveryHTTPOperation(t *testing.T) {
	seeds.SkipSlow(t)
	a := startAudited(t)
	for _, step := range [][]string{
		{"POST /v1/take/both?org=acme&user=ann"},
		{"POST /v1/take/quota/acme?cost=99"},
		{"POST /v1/topup/quota/acme?tokens=500", "topup" + acmeQuota + " amount=500 id=inv-7" + byAPI},
		{"POST /v1/topup/quota/acme?tokens=500", "topup" + acmeQuota + " amount=0 id=inv-7 requested=500 repeated=true" + byAPI},
		{"POST /v1/topup/quota/acme?tokens=501"}, // rejected
		{"DELETE /v1/topup/quota/acme?id=inv-7", "revoke" + acmeQuota + " amount=500 id=inv-7" + byAPI},
		{"POST /v1/credit/quota/acme?tokens=10", "credit" + acmeQuota + " amount=10" + byAPI},
		{"POST /v1/refund/quota/acme?cost=20", "refund" + acmeQuota + " amount=20" + byAPI},
		{`POST /json {"domain":"edge","descriptors":[{"entries":[{"key":"org","value":"acme"}],"hitsAddend":5,"isNegativeHits":true}]}`, "credit" + acmeQuota + " amount=5" + byAPI},
		{"POST /v1/take/login?org=acme&user=ann"},
		{"POST /v1/reset/login?org=acme&user=ann&only=lockout", "unlock" + annLogin + " was_locked=true" + byAPI},
		{"POST /v1/reset/both?org=acme&user=ann", "reset" + annLogin + " amount=1 was_locked=false" + byAPI, "reset" + acmeQuota + " amount=65" + byAPI},
		{`PUT /-/plans/org=acme {"plan":"pro","blocked":"unpaid","blocked_for":"1h","overrides":{"quota":7}}`, `plan customer="org=acme" plan=pro` + byOperator,
			`block customer="org=acme" blocked=unpaid blocked_until` + byOperator, "override" + acmeQuota + " amount=7" + byOperator},
		{`PUT /-/plans/org=acme {"blocked":"","overrides":{"quota":null}}`, `unblock customer="org=acme"` + byOperator, "override" + acmeQuota + " removed=true" + byOperator},
		{`PUT /-/plans/org=acme {"plan":"gold"}`},
		{"DELETE /-/plans/org=acme", `clear customer="org=acme"` + byOperator},
		{"POST /-/plans org,plan\nacme,pro\nglobex,pro\n", "import amount=2" + byOperator},
		{"POST /-/plans org,plan\nacme,gold\n"},
		{"GET /-/plans", "export data=plans" + byOperator},
		{"GET /-/usage?limit=quota", "export limit=quota data=usage previous_window=false" + byOperator},
		{"POST /-/restore nonsense"},
	} {
		if strings.Contains(step[0], "/reset/") { // it rejects the header
			a.send(step[0])
		} else {
			a.send(step[0], "Idempotency-Key", "inv-7")
		}
		a.want(step[1:]...)
	}
	a.send("POST /-/restore?merge=true " + a.send("GET /-/backup"))
	if got := a.lines(); len(got) != 2 || got[0] != "backup"+byOperator || !strings.HasPrefix(got[1], "restore amount=") {
		t.Errorf("backup and restore: %q", got)
	}
	a.send("POST /-/erase/org=acme", "X-Actor", "Jos%C3%A9%0A", "X-Forwarded-For", "203.0.113.7")
	a.want(`erase customer="org=sha256:` + string(api.AppendHash(nil, "acme")) + `" unblocked=false` + byOperator + " client=203.0.113.7 actor=José")
}

func TestAuditLogHasEveryFrontEnd(t *testing.T) {
	a := startAudited(t)
	a.send("POST /v1/take/quota/acme?cost=100")

	ctx := metadata.AppendToOutgoingContext(context.Background(), "authorization", "Bearer "+fixture.ClientsToken, "x-actor", "gateway")
	_, err := fixture.NewEnvoyClient(t, a.GRPCAddr).ShouldRateLimit(ctx, &ratelimitv3.RateLimitRequest{
		Domain: "edge", Descriptors: []*fixture.DescriptorPB{fixture.GivenBack(30, fixture.Descriptor("org", "acme"))},
	})
	if err != nil {
		t.Fatal(err)
	}
	a.want("credit" + acmeQuota + " amount=30 via=envoy credential=api peer=127.0.0.1 actor=gateway")

	fixture.RedisReplies(t, a.RedisAddr, "AUTH "+fixture.OperatorsToken+"\r\nCLIENT SETNAME ann\r\nRESET quota acme\r\nQUIT\r\n")
	a.want("reset" + acmeQuota + " amount=70 via=redis credential=operator peer=127.0.0.1 actor=ann")

	a.send("POST /v1/take/quota/acme?cost=5")
	_, err = a.Credit("quota", "acme", 8)
	for _, err := range []error{err, a.Reset("quota", "acme"), a.ResetNamed("quota", map[string]string{"org": "acme"})} {
		if err != nil {
			t.Fatal(err)
		}
	}
	const byGo = " via=go credential=none"
	a.want("credit"+acmeQuota+" amount=5 requested=8"+byGo, "reset"+acmeQuota+" amount=0"+byGo, "reset"+acmeQuota+" amount=0"+byGo)
}

func TestAuditLogHasNoSecret(t *testing.T) {
	seeds.SkipSlow(t)
	a := startAudited(t)
	for _, secret := range []string{"sk-live-1234", "0123456789abcdef0123456789abcdef"} { // the second looks like a hash
		a.send("POST /v1/take/keyed?api_key=" + secret)
		requests := []string{"POST /v1/reset/keyed/", "POST /v1/reset/keyed?api_key=", "POST /v1/credit/keyed/", "POST /v1/refund/keyed?api_key=",
			"POST /v1/topup/keyed?tokens=5&api_key=", "DELETE /-/plans/api_key=", "POST /-/erase/api_key="}
		for _, request := range requests {
			a.send(request + secret)
		}
		if _, err := a.Credit("keyed", secret, 1); err != nil {
			t.Fatal(err)
		}
		if got := strings.Join(a.lines(), "\n"); strings.Count(got, string(api.AppendHash(nil, secret))) != len(requests)+1 || strings.Contains(got, secret) {
			t.Errorf("want the hash of %s in each of %d lines:\n%s", secret, len(requests)+1, got)
		}
	}
}

func TestAFloodDoesNotHideTheResetOfAQuotaOrALockout(t *testing.T) {
	a := startAudited(t)
	for range 30 {
		a.send("POST /v1/reset/login?org=acme&user=bob")
		a.send("POST /v1/refund/quota/acme")
	}
	if got := len(a.lines()); got != 20 {
		t.Errorf("%d lines for 30 resets and 30 refunds, want 10 each", got)
	}
	for range 12 {
		a.send("POST /v1/take/login?org=acme&user=ann")
		a.send("POST /v1/take/login?org=acme&user=ann")
		a.send("POST /v1/reset/both?org=acme&user=ann")
		a.want("reset"+annLogin+" amount=1 was_locked=true"+byAPI, "reset"+acmeQuota+" amount=0"+byAPI)
	}
}

func TestAuditLogOmitsReplays(t *testing.T) {
	a := startAudited(t)
	a.send("POST /v1/take/quota/acme?cost=100")
	a.send("POST /v1/take/quota/acme?cost=20&idempotency_key=k")
	for _, step := range [][3]string{{"credit", "&tokens=10", "10"}, {"refund", "&cost=20", "20"}, {"reset", "", "90"}} {
		for range 2 {
			a.send("POST /v1/" + step[0] + "/quota/acme?idempotency_key=k" + step[1])
		}
		a.want(step[0] + acmeQuota + " amount=" + step[2] + byAPI)
	}
}
