package release_test

import (
	"crypto"
	"crypto/rsa"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math/big"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/process"
)

// checkLevel2Cluster opens a fixture of three nodes that ran at compatibility level 2, with
// gossip.voters.
func checkLevel2Cluster(t *testing.T, release, store string) {
	issuer := httptest.NewServer(http.NotFoundHandler()) // so tokens verify only with the saved keys
	t.Cleanup(issuer.Close)
	f, stored := readBilling(t, release, store)
	f.issuer = issuer.URL
	f.limits = strings.ReplaceAll(f.limits, "ISSUER", issuer.URL)

	var nodes []*process.Node
	if store == "backup" {
		nodes = f.startClusterFromBackup(t)
	} else {
		nodes = f.startTrio(t, store)
	}
	stored.check(t, nodes)
	n := nodes[0]
	checkSlidingWindows(t, n, stored.Sliding)
	checkEditedKeys(t, n)
	checkBans(t, n)
	checkBansByPath(t, n)
	checkOverdrawnChain(t, n, stored.Overdrawn)
	awaitUsed(t, n, "members/signed-in", 2)
	if strings.HasPrefix(store, "trio-") { // only disks have the keys
		checkSavedKeys(t, n, signToken(t, issuer.URL))
	}
	for _, n := range nodes {
		checkLevelAndVoters(t, n)
	}
}

// startClusterFromBackup restores a backup file through the first of three empty nodes.
func (f fixture) startClusterFromBackup(t *testing.T) []*process.Node {
	nodes := startEmptyCluster(f.starter(t, "kv: {backend: local}"))
	awaitCoordinator(nodes...)
	restore(t, nodes[0], readFile(t, f.path("edge.backup")))
	return nodes
}

// startEmptyCluster starts three nodes with empty data directories.
func startEmptyCluster(start func(process.Options) *process.Node) (nodes []*process.Node) {
	for i, region := range regions {
		o := process.Options{Node: fmt.Sprint("edge-", i+1), Region: region}
		if i > 0 {
			o.Join = []string{nodes[0].Gossip}
		}
		nodes = append(nodes, start(o))
	}
	return nodes
}

// checkBans checks bans by status and by denials: counts continue, a banned key stays banned, and a
// reset lifts the ban.
func checkBans(t *testing.T, n *process.Node) {
	awaitUsed(t, n, "missing/ban-counting", 1)
	awaitUsed(t, n, "missing/ban-locked", 2)
	awaitUsed(t, n, "stubborn/ban-stubborn", 1)
	awaitUsed(t, n, "pages/ban-stubborn", 1)
	n.Eventually(patience, "has the lockout of ban-locked", func() bool {
		var is struct {
			Step int `json:"lockout_step"`
		}
		return n.Get("/v1/buckets/missing/ban-locked", &is) && is.Step == 1
	})
	expectBodies(t, n, []exchange{
		{"/v1/take/missing/ban-counting", `"allowed":true`},
		{"/v1/observe/missing/ban-counting?status=403", `"counted":0`},
		{"/v1/observe/missing/ban-counting?status=502", `"counted":1`},
		{"/v1/take/missing/ban-counting", `"locked":true`},
		{"/v1/observe/site/ban-locked?status=404", `"counted":0`},
	})
	expectDeniedBy(t, n, "site/ban-locked", "missing")
	expect(t, n, "POST /v1/reset/missing/ban-locked", http.StatusOK)
	expect(t, n, "POST /v1/take/site/ban-locked", http.StatusOK)

	expectDeniedBy(t, n, "site/ban-stubborn", "pages")
	expect(t, n, "POST /v1/reset/pages/ban-stubborn", http.StatusOK)
	expectDeniedBy(t, n, "site/ban-stubborn", "stubborn")
}

func expectDeniedBy(t *testing.T, n *process.Node, path, limit string) {
	t.Helper()
	var denial struct{ Limit string }
	response, body, err := ask(n, "POST /v1/take/"+path)
	if err != nil || json.Unmarshal(body, &denial) != nil {
		t.Fatalf("%s: %s %v", path, body, err)
	}
	if response.StatusCode != http.StatusTooManyRequests || denial.Limit != limit {
		t.Errorf("%s: %d %s, want a denial by %s", path, response.StatusCode, body, limit)
	}
}

// checkBansByPath checks a key that has requested the forbidden path, one that was banned by a
// charge, and an ordinary visitor.
func checkBansByPath(t *testing.T, n *process.Node) {
	visit := http.Header{"X-Ratelimit-Request": {"peer=192.0.2.1&path=%2F"}}
	for key, want := range map[string]int{
		"ban-trapped":         http.StatusTooManyRequests,
		"ban-trapped-charged": http.StatusTooManyRequests,
		"ban-trapped-visitor": http.StatusOK,
	} {
		n.Eventually(patience, fmt.Sprintf("returns %d to %s", want, key), func() bool { // a visit to / consumes nothing
			response, _, err := askWith(n, "POST /v1/take/trap/"+key, visit)
			return err == nil && response.StatusCode == want
		})
	}
	expectBodies(t, n, []exchange{{"/v1/charge/trap/ban-trapped-charged?cost=9&ttl=1h&idempotency_key=honeypot", `"again":true`}})
}

// checkOverdrawnChain checks that a settlement is split by confirmed usage. The trial of 100 holds
// an estimate of 80, and 60 of confirmed usage.
func checkOverdrawnChain(t *testing.T, n *process.Node, reservation string) {
	n.Eventually(patience, "has 1160 tokens left in the chain", func() bool {
		var is struct{ Chains []struct{ Left float64 } }
		return n.Get("/v1/usage?org=chain-overdrawn", &is) && len(is.Chains) > 0 && is.Chains[0].Left == 1160
	})
	expectBodies(t, n, []exchange{{"/v1/settle/" + reservation + "?used=70", `"spent":{"trial":40,"monthly":30}`}})
	awaitUsed(t, n, "trial/chain-overdrawn", 100)
	awaitUsed(t, n, "monthly/chain-overdrawn", 30)
}

func checkLevelAndVoters(t *testing.T, n *process.Node) {
	n.Eventually(patience, "runs at compatibility level 2", func() bool {
		var limits api.Limits
		return n.Get("/v1/limits", &limits) && limits.CompatibilityLevel == 2
	})
	n.Eventually(patience, "wants three voters", func() bool {
		var cluster api.Cluster
		return n.Get("/v1/cluster", &cluster) && cluster.WantedVoters == 3
	})
	expect(t, n, "POST /v1/topup/budget/level?tokens=5", http.StatusBadRequest) // a top-up of an allowance
}

// signToken returns a token like storedToken for an issuer's URL. The RSA key in the fixtures'
// jwks.json is made of two Mersenne primes.
func signToken(t *testing.T, issuer string) string {
	one := big.NewInt(1)
	mersenne := func(exponent uint) *big.Int { return new(big.Int).Sub(new(big.Int).Lsh(one, exponent), one) }
	p, q := mersenne(1279), mersenne(2203)
	totient := new(big.Int).Mul(new(big.Int).Sub(p, one), new(big.Int).Sub(q, one))
	key := &rsa.PrivateKey{
		PublicKey: rsa.PublicKey{N: new(big.Int).Mul(p, q), E: 65537},
		D:         new(big.Int).ModInverse(big.NewInt(65537), totient),
		Primes:    []*big.Int{p, q},
	}

	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"iss":%q,"aud":"api","sub":"signed-in","tier":"pro"}`, issuer)
	text := encode([]byte(`{"alg":"RS256","kid":"2"}`)) + "." + encode(claims)
	digest := sha256.Sum256([]byte(text))
	signature, err := rsa.SignPKCS1v15(nil, key, crypto.SHA256, digest[:])
	if err != nil {
		t.Fatal(err)
	}
	return text + "." + encode(signature)
}
