package production_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/process"
)

func TestMain(m *testing.M) {
	code := m.Run()
	process.Cleanup()
	os.Exit(code)
}

// access is what the test's own process needs to call the nodes.
type access struct {
	urls      []string
	token     string
	transport *http.Transport // makes a connection for each request
}

func accessFromLaptop(c *production.Cluster) access {
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(c.Run("[ ! -e production/ca.pem ] || cat production/ca.pem")))
	transport := &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}, DisableKeepAlives: true}
	transport.DialContext = func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.Dial(ctx, "laptop", "", address)
	}
	token, urls, _ := strings.Cut(c.Run(`. production/client.env; printf %s "$OPENCLAW_API_TOKEN $OPENCLAW_URLS"`), " ")
	return access{urls: strings.Split(urls, ","), token: token, transport: transport}
}

// checkout returns the root of this repository.
func checkout(t *testing.T) string {
	root, err := filepath.Abs("../../..")
	must(t, err)
	return root
}

// manual returns a page, such as operations/deploy.md.
func manual(t *testing.T, page string) string {
	return read(t, checkout(t), "cmd/openclaw-edge/docs", page)
}

// block returns the first code block of a language on a page.
func block(t *testing.T, page, language string) string {
	t.Helper()
	_, rest, found := strings.Cut(manual(t, page), "```"+language+"\n")
	if !found {
		t.Fatalf("%s has no %s block", page, language)
	}
	code, _, _ := strings.Cut(rest, "```")
	return code
}

// needs returns the code span that begins with prefix, in a caller's row of the checklist's table.
func needs(t *testing.T, caller, prefix string) string {
	t.Helper()
	for line := range strings.Lines(manual(t, "operations/deploy.md")) {
		cells := strings.Split(line, " | ")
		if len(cells) != 2 || !strings.Contains(cells[0], caller) {
			continue
		}
		if _, rest, found := strings.Cut(cells[1], "`"+prefix); found {
			span, _, _ := strings.Cut(rest, "`")
			return prefix + span
		}
	}
	t.Fatalf("the checklist's table has no row for %s with %s", caller, prefix)
	return ""
}

// replace replaces every old in text, which must have one.
func replace(t *testing.T, text, old, with string) string {
	t.Helper()
	if !strings.Contains(text, old) {
		t.Fatalf("no %q in:\n%s", old, text)
	}
	return strings.ReplaceAll(text, old, with)
}

func read(t *testing.T, path ...string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return string(text)
}

func write(t *testing.T, path, text string) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, []byte(text), 0o644))
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
