package deploy_test

import (
	"fmt"
	"io"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/cmd/openclaw-edge/internal/setup"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

const shippedCA = "/etc/ssl/openclaw-ca.pem"

// initCluster returns the directory that init makes for a node named edge-1.example.
func initCluster(t *testing.T) string {
	dir := filepath.Join(t.TempDir(), "production")
	if _, err := setup.Run(setup.Options{Dir: dir, Nodes: []string{"eu=edge-1.example"}}, time.Now()); err != nil {
		t.Fatal(err)
	}
	return dir
}

func TestProxiesUseTLSAndTheToken(t *testing.T) {
	tier.Integration(t)
	t.Setenv("TEST_API_TOKEN", apiToken)
	cluster, other := initCluster(t), initCluster(t)
	basic := proxied[0]
	basic.file = "nginx-basic.conf"
	for _, p := range append([]proxy{basic}, proxied...) {
		t.Run(p.file, func(t *testing.T) {
			w := newProxied(t, &p, proxyBinary(t, p.program))
			w.limits += fmt.Sprintf("api: {token_env: TEST_API_TOKEN, require_token: true}\ntls: {cert: %[1]s/edge.pem, key: %[1]s/edge.key}\n",
				filepath.Join(cluster, "edge-1.example"))
			node, _ := w.startNode(false)
			// Of two edits of the same text, the first applies.
			plain := slices.Concat([]string{w.node, node, "#token ", "", "API_TOKEN", apiToken}, longTimeouts)
			secure := slices.Concat(plain, []string{"#tls ", "", shippedCA, filepath.Join(cluster, "ca.pem")})

			w.with(secure...)
			w.wantStatuses("with TLS", "127.0.0.2", 200, 200, 200, 429)
			w.blamesNoVisitorForPlainHTTP(plain)
			w.verifiesTheNode(secure, filepath.Join(other, "ca.pem"), node)
			if p.file != basic.file {
				w.combinesTLSWithOtherMarkers(secure, node)
			}
		})
	}
}

func (w *proxiedAPI) wantStatuses(situation, client string, want ...int) {
	w.Helper()
	var got []int
	for range want {
		got = append(got, w.call(from(client), "GET", "/", "").status)
	}
	if !slices.Equal(got, want) {
		w.Errorf("%s: statuses %v, want %v", situation, got, want)
	}
}

func (w *proxiedAPI) blamesNoVisitorForPlainHTTP(plain []string) {
	want := reply{status: 500}
	if w.program == "caddy" || w.program == "traefik" { // they pass on the node's response
		want = reply{status: 400, body: "HTTPS server"}
	}
	variants := [][]string{nil}
	if strings.Contains(w.shipped, "#failover ") {
		variants = append(variants, []string{"#failover ", "", "10.0.1.2:8080", process.FreeAddr(w.T)})
	}
	for _, failover := range variants {
		w.with(slices.Concat(plain, failover)...)
		if r := w.call(from("127.0.0.3"), "GET", "/", ""); r.status != want.status || !strings.Contains(r.body, want.body) {
			w.Errorf("without TLS, with %q: %+v, want %+v", failover, r, want)
		}
	}
}

// verifiesTheNode expects that 127.0.0.2 is over its limit, so a 429 shows that the proxy has
// trusted the node.
func (w *proxiedAPI) verifiesTheNode(secure []string, otherCA, node string) {
	undecided, wrongName := 200, []string{" localhost", " other.example"}
	if w.program == "traefik" { // it verifies the address, so reach the same node through one that its certificate lacks
		undecided, wrongName = 500, []string{w.node, forward(w.T, "127.0.0.9:0", node)}
	}
	for _, mistake := range [][]string{{shippedCA, otherCA}, wrongName} {
		w.with(slices.Concat(mistake, secure)...)
		w.wantStatuses(fmt.Sprint("with ", mistake[1]), "127.0.0.2", undecided)
	}
}

func (w *proxiedAPI) combinesTLSWithOtherMarkers(secure []string, node string) {
	w.write("accounts", w.accounts)
	w.shipped = strictVariant(w.shipped)
	var failover []string
	if w.program != "traefik" {
		failover = []string{"#failover ", "", w.node, process.FreeAddr(w.T), "10.0.1.2:8080", node}
	}
	w.with(slices.Concat(failover, secure, w.checksAfterLogin("per-user"), []string{"#anon ", "", "#cors ", ""})...)
	for i := range 5 {
		w.stands(w.call(from("127.0.0.4"), "GET", "/", "", "Authorization", login("alice", "secret")), "per-user", i)
	}
}

// forward passes the connections to one address on to another, and returns the address that it
// listens on.
func forward(t *testing.T, address, to string) string {
	l, err := net.Listen("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	pipe := func(dst, src net.Conn) {
		_, _ = io.Copy(dst, src)
		_ = dst.Close()
	}
	go func() {
		for {
			in, err := l.Accept()
			if err != nil {
				return
			}
			out, err := net.Dial("tcp", to)
			if err != nil {
				_ = in.Close()
				continue
			}
			go pipe(in, out)
			go pipe(out, in)
		}
	}()
	return l.Addr().String()
}
