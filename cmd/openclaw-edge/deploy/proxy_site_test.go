package deploy_test

import (
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// Adding a shipped file to a site changes nothing but the limit, and each visit counts once. The
// test generates a site, runs it with and without the file, and compares what visitors get while
// the node allows them and while it is down. The first seed has every feature and option.
func TestAProxyFileChangesNothingButTheLimit(t *testing.T) {
	tier.Integration(t)
	for _, kind := range siteKinds {
		t.Run(kind.name, func(t *testing.T) {
			binary := proxyBinary(t, kind.proxy.program)
			seeds.Run(t, 20, func(t *testing.T, seed uint64) {
				random := rand.New(rand.NewPCG(seed, 0))
				features, markers := kind.generate(func() bool { return seed == 1 || random.IntN(2) == 0 })
				t.Logf("features %v, markers %q", features, markers)
				limited := startSite(t, kind, binary, features, markers)
				plain := startSite(t, kind.without(), binary, features, nil)
				limited.compare(plain, random)
			})
		})
	}
}

// A siteKind is a way to add a shipped file to a site.
type siteKind struct {
	name     string
	proxy    proxy
	features []siteFeature
	markers  []string // the optional lines that may be enabled
	plain    string   // the site without the file
	// install returns the site with the file, as the manual describes it. Like plain, the result
	// has slots such as <server> for the features.
	install func(*proxiedAPI) string
	// unchecked are the statuses with which the site may answer before the check.
	unchecked []int
}

// A siteFeature maps slots to the lines that it adds there.
type siteFeature struct {
	name  string
	lines map[string]string
}

func (f siteFeature) String() string { return f.name }

func feature(name string, slotsAndLines ...string) siteFeature {
	f := siteFeature{name, map[string]string{}}
	for pair := range slices.Chunk(slotsAndLines, 2) {
		f.lines[pair[0]] = pair[1]
	}
	return f
}

func (k siteKind) without() siteKind {
	k.install = func(*proxiedAPI) string { return k.plain }
	return k
}

// generate chooses features and markers. Features with one name exclude each other.
func (k siteKind) generate(choose func() bool) (features []siteFeature, markers []string) {
	has := func(name string) bool {
		return slices.ContainsFunc(features, func(f siteFeature) bool { return f.name == name })
	}
	for _, f := range k.features {
		if !has(f.name) && choose() {
			features = append(features, f)
		}
	}
	for _, marker := range k.markers {
		conflicts := strings.Contains(marker, "#user") && has("passwords")
		if !conflicts && choose() {
			markers = append(markers, strings.Fields(marker)...)
		}
	}
	return features, markers
}

// A site is a running proxy with its own application, sign-on service and node.
type site struct {
	*proxiedAPI
	kind     siteKind
	markers  []string
	stopNode func()

	mu     sync.Mutex
	checks map[string][]string // the limits that were checked for each visit
	calls  map[string]int      // the requests that the application got for each visit
}

var slot = regexp.MustCompile(`<[a-z]+>`)

func startSite(t *testing.T, kind siteKind, binary string, features []siteFeature, markers []string) *site {
	s := &site{proxiedAPI: newProxied(t, &kind.proxy, binary), kind: kind, markers: markers, checks: map[string][]string{}, calls: map[string]int{}}
	app := httptest.NewServer(http.HandlerFunc(s.serveApplication))
	node := httptest.NewServer(http.HandlerFunc(s.serveCheck))
	t.Cleanup(app.Close)
	t.Cleanup(node.Close)
	s.stopNode = node.Close

	if err := os.MkdirAll(filepath.Join(s.dir, "www/static"), 0o755); err != nil {
		t.Fatal(err)
	}
	for name, text := range siteFiles {
		s.write(name, strings.ReplaceAll(text, "APP", app.Listener.Addr().String()))
	}
	s.write("accounts", s.accounts)
	text := slot.ReplaceAllStringFunc(kind.install(s.proxiedAPI), func(slot string) (lines string) {
		for _, f := range features {
			if line, ok := f.lines[slot]; ok {
				lines += line + "\n"
			}
		}
		return lines
	})
	s.shipped = text
	edits := slices.Concat(longTimeouts, []string{
		s.node, node.Listener.Addr().String(), "10.0.1.2:8080", node.Listener.Addr().String(),
		s.api.Listener.Addr().String(), app.Listener.Addr().String(), "APP", app.Listener.Addr().String(),
		"FRONT", strings.TrimPrefix(s.url, "http://"), "DIR", s.dir, "BCRYPTED", bcrypted,
	})
	for _, marker := range markers {
		edits = append(edits, marker+" ", "")
	}
	if slices.Contains(markers, "#user") {
		edits = append(edits, s.inPlace...)
	}
	s.with(edits...)
	return s
}

var siteFiles = map[string]string{
	"www/static/logo.txt": "the logo",
	"www/error.html":      "the site's error page",
	"www/error.http":      "HTTP/1.1 200 OK\r\nContent-Length: 11\r\n\r\nmaintenance",
	"sso.lua": `core.register_action("sso", {"http-req"}, function(txn)
	local answer = core.httpclient():get { url = "http://APP/sso", headers = { cookie = { txn.f:req_fhdr("cookie") or "" } } }
	txn:set_var("txn.sso", answer.status)
end)`,
}

// serveCheck stands in for a node. It denies the visits whose name says so.
func (s *site) serveCheck(w http.ResponseWriter, r *http.Request) {
	if !strings.HasPrefix(r.URL.Path, "/v1/check/") {
		return
	}
	visit := r.Header.Get("X-Visit")
	s.mu.Lock()
	defer s.mu.Unlock()
	s.checks[visit] = append(s.checks[visit], path.Base(r.URL.Path))
	w.Header().Set("RateLimit", `"per-ip";r=1`)
	if strings.HasPrefix(visit, "denied") {
		w.Header().Set("Retry-After", "7")
		w.WriteHeader(http.StatusTooManyRequests)
	}
}

// serveApplication describes each request in its response. It is also the sign-on service.
func (s *site) serveApplication(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == "/sso" {
		w.Header().Set("X-Member", "alice")
		if !strings.Contains(r.Header.Get("Cookie"), "session=alice") {
			w.WriteHeader(http.StatusUnauthorized)
		}
		return
	}
	s.mu.Lock()
	s.calls[r.Header.Get("X-Visit")]++
	s.mu.Unlock()
	body, _ := io.ReadAll(r.Body)
	w.Header().Set("Content-Type", "text/plain")
	w.Header().Set("Cache-Control", "public, max-age=300")
	w.Header().Set("Access-Control-Allow-Origin", "https://app.example")
	w.Header().Set("Access-Control-Allow-Credentials", "true")
	w.Header().Set("Access-Control-Expose-Headers", "X-Total")
	status := http.StatusOK
	_, _ = fmt.Sscanf(r.URL.Query().Get("status"), "%d", &status)
	if status == http.StatusMovedPermanently {
		w.Header().Set("Location", "https://app.example/new")
	}
	w.WriteHeader(status)
	fmt.Fprintf(w, "%s %s %s member=%s cookie=%s%s", r.Method, r.URL.RequestURI(), body, r.Header.Get("X-Member"), r.Header.Get("Cookie"), strings.Repeat(" ", 2000))
}

type visit struct {
	method, path string
	headers      []string
}

func (s *site) visits() (all []visit) {
	identities := [][]string{nil, {"Cookie", "session=alice"}}
	if !slices.Contains(s.markers, "#user") {
		identities = append(identities, []string{"Authorization", login("alice", "guess")},
			[]string{"Authorization", login("alice", "secret"), "Cookie", "session=alice"})
	}
	for _, headers := range identities {
		for _, path := range []string{
			"/", "/orders?id=7", "/old", "/static/logo.txt", "/static/missing", "/admin/users", "/members/home", "/closed/door",
			"/?status=301", "/?status=401", "/?status=403", "/?status=404", "/?status=500",
		} {
			all = append(all, visit{"GET", path, headers})
		}
		all = append(all, visit{"POST", "/orders?id=7", headers}, visit{"HEAD", "/", headers})
	}
	return all
}

// get returns the response to a visit, and the limits that were checked for it.
func (s *site) get(v visit, name string) (reply, []string) {
	s.Helper()
	client := from("127.0.0.2")
	client.CheckRedirect = func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }
	body := map[string]string{"POST": "a=1"}[v.method]
	r := s.call(client, v.method, v.path, body, append([]string{"X-Visit", name, "Accept-Encoding", "gzip", "Origin", "https://app.example"}, v.headers...)...)
	s.mu.Lock()
	defer s.mu.Unlock()
	return r, s.checks[name]
}

func (s *site) compare(plain *site, random *rand.Rand) {
	visits := slices.Repeat(s.visits(), 2) // the second time, from a cache
	random.Shuffle(len(visits), func(i, j int) { visits[i], visits[j] = visits[j], visits[i] })
	same := func(v visit, name string) (reply, []string) {
		want, _ := plain.get(v, name)
		got, checks := s.get(v, name)
		if a, b := s.describe(got, name), plain.describe(want, name); a != b {
			s.Fatalf("%s, %v:\nwith the file: %.600s\nwithout it:    %.600s", name, v, a, b)
		}
		return got, checks
	}
	for i, v := range visits {
		r, checks := same(v, fmt.Sprint("allowed-", i))
		if len(checks) == 0 && slices.Contains(s.kind.unchecked, r.status) {
			continue
		}
		if got := strings.Join(checks, " "); got != "per-ip" && got != "per-ip per-user" {
			s.Fatalf("%v got %d after the checks %q, want each limit once", v, r.status, checks)
		}
		s.denies(v, fmt.Sprint("denied-", i))
	}
	if s.program == "traefik" { // it fails closed
		return
	}
	s.stopNode()
	for i, v := range visits[:len(visits)/2] {
		same(v, fmt.Sprint("undecided-", i))
	}
}

func (s *site) denies(v visit, name string) {
	r, checks := s.get(v, name)
	s.mu.Lock()
	defer s.mu.Unlock()
	denied := r.status == http.StatusTooManyRequests && r.header.Get("Retry-After") == "7"
	if !denied || len(checks) != 1 || s.calls[name] > 0 {
		s.Fatalf("%v over the limit: %d with %v, after the checks %q and %d calls of the application", v, r.status, r.header, checks, s.calls[name])
	}
}

// describe returns all that the visitor and the application have seen, except the rate limit
// headers and what depends on the time or the port.
func (s *site) describe(r reply, name string) string {
	header := maps.Clone(r.header)
	for _, name := range []string{"RateLimit", "Date", "Age", "Etag", "Last-Modified", "Content-Length"} {
		header.Del(name)
	}
	if location := header.Get("Location"); location != "" {
		header.Set("Location", strings.TrimPrefix(location, s.url))
	}
	var exposed []string
	for name := range strings.SplitSeq(strings.Join(header.Values("Access-Control-Expose-Headers"), ","), ",") {
		if name = strings.TrimSpace(name); !strings.Contains(name, "RateLimit") && name != "Retry-After" {
			exposed = append(exposed, name)
		}
	}
	header.Set("Access-Control-Expose-Headers", strings.Join(exposed, ","))
	s.mu.Lock()
	defer s.mu.Unlock()
	return fmt.Sprintf("%d after %d calls, %v %q", r.status, s.calls[name], header, decompressed(s.T, r))
}
