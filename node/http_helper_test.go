package node

import (
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
)

// running is a node that serves, on free ports of loopback, until the test ends.
type running struct {
	*Node
	http, metrics, grpc string
}

func testConfig(t testing.TB) config.Config {
	c := nodetest.Local(config.Default(), t.TempDir())
	c.Node = "edge-1"
	return c
}

// startNode waits until the node is ready.
func startNode(t testing.TB, c config.Config) running {
	t.Helper()
	t.Cleanup(client.CloseIdleConnections)
	n, at, _ := nodetest.Start(t, c, New)
	return running{n, at.HTTP, at.Metrics, at.GRPC}
}

func newTestServer(t testing.TB, c config.Config) *server {
	t.Helper()
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	s, err := newServer(n)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

var eventually = nodetest.Eventually

var client = &http.Client{
	Transport:     &http.Transport{},
	CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
}

type answer struct {
	*http.Response
	body string
}

// call shows the operator's token where it is asked for.
func (n running) call(t testing.TB, method, path, body string, headers ...string) answer {
	t.Helper()
	if strings.HasPrefix(path, "/-/") || strings.HasPrefix(path, "/v1/top?") {
		headers = append(headers, "Authorization", operatorsBearer(t, &n.cfg))
	}
	return call(t, method, "http://"+n.http+path, body, headers...)
}

func call(t testing.TB, method, url, body string, headers ...string) answer {
	t.Helper()
	r, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	resp, err := client.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		t.Fatal(err)
	}
	return answer{resp, string(b)}
}

// scrape looks for series on the page of the node's metrics, each with its value. After a space it may be any.
func (n running) scrape(t testing.TB, series ...string) (page string) {
	t.Helper()
	page = call(t, "GET", "http://"+n.metrics+"/metrics", "").body
	for _, want := range series {
		if !strings.HasSuffix(want, " ") {
			want += "\n"
		}
		if !strings.Contains(page, "\nopenclaw_"+want) {
			t.Errorf("no openclaw_%s", want)
		}
	}
	return page
}

// page is what Prometheus gets.
func (s *server) page() string {
	w := httptest.NewRecorder()
	s.metrics.handler().ServeHTTP(w, httptest.NewRequest("GET", "/metrics", nil))
	return w.Body.String()
}

// operatorsBearer is the header of a node's operator.
func operatorsBearer(t testing.TB, c *config.Config) string {
	t.Helper()
	token, err := os.ReadFile(c.DataFile("operator.token"))
	if err != nil {
		t.Fatal(err)
	}
	return "Bearer " + strings.TrimSpace(string(token))
}

// skipIfShort skips a test that simulates many minutes. The race detector, which gets -short, makes such a test ten times slower.
func skipIfShort(t *testing.T) {
	t.Helper()
	if testing.Short() {
		t.Skip("short: it simulates many minutes")
	}
}
