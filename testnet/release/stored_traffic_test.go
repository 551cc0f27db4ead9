package release_test

import (
	"crypto/sha256"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
)

// storedToken has the claims {"iss":"fixture","sub":"signed-in","tier":"pro"}, and is signed with
// the key in the fixtures' jwks.json.
const storedToken = "eyJhbGciOiJFZERTQSIsImtpZCI6IjEifQ.eyJpc3MiOiJmaXh0dXJlIiwic3ViIjoic2lnbmVkLWluIiwidGllciI6InBybyJ9." +
	"kDVpgg9IdPQ-jd-yIaS-KWNCHS1s3Fni8vTBGboLOM8cuQgGkcCq1Eujk1-ah8cRx8Eaz_6XV08ugVCZozB9Dw"

// checkSixthRelease opens a fixture whose killed nodes have their last strict decisions only in the
// Raft log. In "trio-alone", the last living node had also recorded usage without a leader.
func checkSixthRelease(t *testing.T, store string) {
	issuer := httptest.NewServer(http.NotFoundHandler()) // so tokens verify only with the saved keys
	t.Cleanup(issuer.Close)
	f, stored := readBilling(t, sixthRelease, store)
	f.issuer = issuer.URL
	f.env = []string{"JWKS_URL=" + issuer.URL}

	var nodes []*process.Node
	if store == "backup" {
		nodes = f.startFromBackup(t)
	} else {
		nodes = f.startOnDisks(t, store)
	}
	stored.check(t, nodes)
	checkStrictTopUps(t, nodes)
	n := nodes[len(nodes)-1]
	checkSlidingWindows(t, n, stored.Sliding)
	checkEditedKeys(t, n)
	awaitUsed(t, n, "members/signed-in", 2)
	if store != "backup" { // which has no keys
		checkSavedKeys(t, n, storedToken)
	}
	if stored.Leaderless != "" {
		awaitUsed(t, n, "budget/without-a-leader-plain", 7)
		awaitUsed(t, n, "budget/without-a-leader", 320)
		expectBodies(t, n, []exchange{
			{"/v1/settle/" + stored.Leaderless + "?used=20", `"again":true`},
			{"/v1/charge/budget/without-a-leader?cost=300&ttl=1h&idempotency_key=charge", `"again":true`},
			{"/v1/take/budget/without-a-leader?cost=680", `"remaining":0,`},
		})
	}
}

// checkSlidingWindows checks that takes still count in an ordinary and a strict window, and that
// refunds and settlements find them.
func checkSlidingWindows(t *testing.T, n *process.Node, reservation string) {
	for _, bucket := range []string{"recent/sliding-recent", "attempts/sliding-attempts"} {
		awaitUsed(t, n, bucket, 1000)
		expect(t, n, "POST /v1/take/"+bucket, http.StatusTooManyRequests)
		expect(t, n, "POST /v1/refund/"+bucket+"?cost=400&ttl=1h&idempotency_key=first", http.StatusOK)
		awaitUsed(t, n, bucket, 600)
	}
	expect(t, n, "POST /v1/settle/"+reservation+"?used=100", http.StatusOK)
	awaitUsed(t, n, "attempts/sliding-attempts", 400)
}

// checkEditedKeys checks the data from before and after the edits that the comments in
// config.template describe.
func checkEditedKeys(t *testing.T, n *process.Node) {
	expect(t, n, "POST /v1/take/networks/192.0.2.31", http.StatusForbidden) // blocked as a /28
	expect(t, n, "POST /v1/take/networks/192.0.2.32", http.StatusOK)
	expect(t, n, "POST /v1/take/networks/203.0.113.200", http.StatusForbidden)
	expectBodies(t, n, []exchange{{"/v1/take/networks/198.18.5.200?cost=20", `"remaining":0,`}}) // 30 were used of an override of 50

	// An erasure follows the customer who used a bucket, and not the limit's current key.
	awaitUsed(t, n, "reassigned/edited-key", 70)
	expect(t, n, "POST /-/erase/user=edited-key-kept", http.StatusOK)
	expect(t, n, "POST /-/erase/org=edited-key", http.StatusOK)
	awaitUsed(t, n, "reassigned/edited-key", 0)
	awaitUsed(t, n, "reassigned/edited-key-kept", 70)
}

// checkSavedKeys checks that a token verifies. Otherwise the limit would not apply to the request.
func checkSavedKeys(t *testing.T, n *process.Node, token string) {
	request, err := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+n.HTTP+"/v1/check/members", nil)
	if err != nil {
		t.Fatal(err)
	}
	request.Header.Set("Authorization", "Bearer "+token)
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	awaitUsed(t, n, "members/signed-in", 3)
}

// replaceIssuer assigns a node's saved keys to a URL that the test owns.
func replaceIssuer(t *testing.T, file, url string) {
	text := readFile(t, file)
	if strings.Contains(text, `"discovered"`) {
		text = regexp.MustCompile(`http://127\.0\.0\.1:\d+`).ReplaceAllString(text, url)
		url += "/.well-known/openid-configuration"
	}
	field := fmt.Sprintf(`"url_sha256":"%x"`, sha256.Sum256([]byte(url)))
	text = regexp.MustCompile(`"url_sha256":"\w+"`).ReplaceAllString(text, field)
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}
