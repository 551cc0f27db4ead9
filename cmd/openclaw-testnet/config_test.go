package main

import (
	"bufio"
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/tier"
)

func saveConfig(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const oneLimit = "limits: [{name: api, capacity: 10, refill_rate: 1}]\n"

func TestAConfigNeedsNoSecrets(t *testing.T) {
	user, err := loadConfig(saveConfig(t, oneLimit+`
gossip: {keys: ["${UNSET_KEY}"], keys_file: missing.key, encryption: require, lease: 7s}
cluster: production
persist:
  kv: {backend: cloudflare, account_id: a, namespace_id: n, token_env: UNSET_TOKEN}
  redis: {url: "redis://:${UNSET_PASSWORD}@redis.example"}
api: {token_env: UNSET_TOKEN, require_token: true}
tls: {cert: missing.pem, key: missing.key}
jwt: {jwks_url: "${UNSET_URL}", jwks_file: missing.json, secret_env: UNSET_SECRET, issuer: me, audience: api}
webhook: {url: "${UNSET_URL}", secret_env: UNSET_SECRET}
`))
	if err != nil {
		t.Fatal(err)
	}
	for _, section := range []string{"persist", "api", "tls", "jwt", "webhook"} {
		if !strings.Contains(strings.Join(user.Ignored, "\n"), section+" ") {
			t.Errorf("nothing says that %s is ignored: %q", section, user.Ignored)
		}
	}
	c := config.Default()
	user.Tune(&c)
	if c.Lease != 7*time.Second || c.APIRequireToken {
		t.Errorf("the lease is %v, and require_token %v; want 7s and false", c.Lease, c.APIRequireToken)
	}
}

func TestABadConfigGetsTheErrorsOfCheck(t *testing.T) {
	for _, text := range []string{
		"limits: [",
		"limits: [{name: api, capacty: 10, refill_rate: 1}]",
		"limits: [{name: api, key: {claim: sub}, capacity: 10, refill_rate: 1}]",
		oneLimit + "gossip: {lease: 100ms, encryption: require}",
		oneLimit + "gossip: {keys: [short]}",
		oneLimit + "persist: {redis: {url: nonsense}}",
		oneLimit + "webhook: {url: nonsense, secret_env: whsec_abc}",
	} {
		path := saveConfig(t, text)
		_, _, want := config.Read(path)
		got := (&pageCmd{Nodes: 1, Config: path}).play(t.Context(), io.Discard)
		if want == nil || got == nil || got.Error() != want.Error() {
			t.Errorf("%s:\n got %v\nwant %v", text, got, want)
		}
	}
}

// countConnections returns the address of a listener, and the number of connections that it has
// accepted.
func countConnections(t *testing.T) (string, *atomic.Int64) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { l.Close() })
	count := new(atomic.Int64)
	go func() {
		for c, err := l.Accept(); err == nil; c, err = l.Accept() {
			count.Add(1)
			c.Close()
		}
	}()
	return l.Addr().String(), count
}

// The secrets are set, so that nothing but the allow-list keeps the nodes from connecting.
func TestAConfigRunsWithoutContactingItsSystems(t *testing.T) {
	tier.Integration(t)
	addr, connections := countConnections(t)
	t.Setenv("TEST_SECRET", "whsec_"+base64.StdEncoding.EncodeToString(make([]byte, 32)))
	c := pageCmd{Listen: "127.0.0.1:0", Nodes: 1, Config: saveConfig(t, fmt.Sprintf(`
version: 7
limits: [{name: daily, key: {claim: sub}, when: {claim: sub}, capacity: 1, window: day, warn_at: 50%%}]
plans: {pro: {daily: 5}}
gossip: {join: ["%[1]s"], voters: 3}
cluster: production
persist:
  snapshot_every: 1s
  kv: {backend: cloudflare, account_id: a, namespace_id: n, token_env: TEST_SECRET, base_url: "http://%[1]s"}
  redis: {url: "redis://%[1]s"}
jwt: {issuer: "http://%[1]s", audience: api}
webhook: {url: "http://%[1]s", secret_env: TEST_SECRET}
`, addr))}
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	said, out := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		defer out.Close()
		ended <- c.play(ctx, out)
	}()
	var greeting string
	for lines := bufio.NewScanner(said); !strings.Contains(greeting, "Ctrl-C"); greeting += lines.Text() + "\n" {
		if !lines.Scan() {
			t.Fatal(greeting, <-ended)
		}
	}
	go io.Copy(io.Discard, said)
	find := func(pattern string) string { return regexp.MustCompile(pattern).FindStringSubmatch(greeting)[1] }
	eu, us := find(`eu +(http\S+)`), find(`us +(http\S+)`)

	claims := fmt.Sprintf(`{"iss":"http://%s","aud":"api","sub":"kim","exp":4102444800}`, addr)
	encode := base64.RawURLEncoding.EncodeToString
	token := encode([]byte(`{"alg":"RS256"}`)) + "." + encode([]byte(claims)) + ".c2ln"
	for _, want := range []int{http.StatusOK, http.StatusTooManyRequests} {
		if got := statusOf(t, "GET", eu+"/v1/check/daily", token); got != want {
			t.Errorf("a check with a JWT returned %d, want %d", got, want)
		}
	}
	nodetest.Eventually(t, "the printed token saves a snapshot", func() bool {
		return statusOf(t, "POST", us+"/-/snapshot", find(`OPENCLAW_ADMIN_TOKEN=(\S+)`)) < http.StatusBadRequest
	})
	admits(t, find(`browser: (\S+)`))
	stop()
	if err := <-ended; err != nil {
		t.Error(err)
	}
	if n := connections.Load(); n > 0 {
		t.Errorf("%d connections to the systems of the config", n)
	}
}

func statusOf(t *testing.T, method, url, token string) int {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), method, url, nil)
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+token)
	r.Close = true
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	return res.StatusCode
}
