package deploy_test

import (
	"fmt"
	"net/http"
	"net/http/cgi"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// guideSite is a site behind a proxy, with the config of the guide to bans. observe follows its log.
type guideSite struct {
	*proxiedAPI
	edge      *process.Node
	pages     *http.ServeMux
	accessLog string
}

func startGuideSite(t *testing.T, p proxy, edits ...string) *guideSite {
	tier.Integration(t)
	s := &guideSite{proxiedAPI: newProxied(t, &p, proxyBinary(t, p.program)), pages: http.NewServeMux()}
	s.pages.HandleFunc("/{$}", func(http.ResponseWriter, *http.Request) {})
	s.pages.HandleFunc("/app/", func(http.ResponseWriter, *http.Request) {})
	s.pages.HandleFunc("/login", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	s.edge = process.Start(t, process.Options{Config: blocks(deployed(t, "../docs/guides/bans.md"), "yaml")[0]})
	s.write("accounts", s.accounts)
	s.accessLog = s.startLogging(s.edge.HTTP, s.pages, append(edits, "per-ip", "site")...)
	s.follow(s.accessLog, s.edge.HTTP)
	return s
}

// repeat sends a request more often than any ban by status allows, but less often than per-ip does.
func (s *guideSite) repeat(client, method, path string, headers ...string) {
	for range 60 {
		s.call(from(client), method, path, "", headers...)
	}
}

func (s *guideSite) wantBan(client, limit string) {
	s.Helper()
	nodetest.Eventually(s, limit+" bans "+client, func() bool { return isBanned(s.edge, limit, client) })
	if r := s.call(from(client), "GET", "/", ""); r.status != 429 {
		s.Errorf("%s: %+v, want 429", client, r)
	}
}

// wantServed waits until all earlier lines of the log have been reported, and checks that no client
// is banned. A test can call it once.
func (s *guideSite) wantServed(clients ...string) {
	s.Helper()
	s.repeat(scanner, "GET", "/old/.env")
	s.wantBan(scanner, "probes")
	for _, client := range clients {
		if r := s.call(from(client), "GET", "/", ""); r.status != 200 {
			s.Errorf("%s: %+v, want 200", client, r)
		}
	}
}

// relay returns a URL whose requests reach the site from the client's address, without the named
// headers. Programs connect from 127.0.0.1, which is a trusted proxy and is never banned.
func (s *guideSite) relay(client string, without ...string) string {
	relay := httptest.NewServer(&httputil.ReverseProxy{Transport: from(client).Transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(&url.URL{Scheme: "http", Host: strings.TrimPrefix(s.url, "http://")})
		for _, name := range without {
			r.Out.Header.Del(name)
		}
	}})
	s.Cleanup(relay.Close)
	return relay.URL
}

func TestTheGuidesBansSpareChromium(t *testing.T) {
	s := startGuideSite(t, proxied[0])
	s.pages.HandleFunc("/gallery", func(w http.ResponseWriter, _ *http.Request) {
		for i := range 60 {
			fmt.Fprintf(w, `<p><img src="/thumbs/%d.jpg">`, i)
		}
	})
	const secure, plain = "127.0.2.1", "127.0.2.2" // browsers send Sec-Fetch-Site only to HTTPS and loopback
	sites := []string{s.relay(secure), s.relay(plain, "Sec-Fetch-Site")}
	hostile := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		for _, site := range sites {
			fmt.Fprintf(w, `<p><img src="%[1]s/wp-login.php"><img src="%[1]s/.env" referrerpolicy="no-referrer">
				<iframe src="%[1]s/.git/config" referrerpolicy="no-referrer"></iframe>`, site)
		}
	}))
	t.Cleanup(hostile.Close)
	chromium.Open(t).Do(chromedp.Navigate(sites[0]+"/gallery"), chromedp.Navigate(sites[1]+"/gallery"), chromedp.Navigate(hostile.URL))
	s.wantServed(secure, plain)
	log, _ := os.ReadFile(s.accessLog)
	if got := len(regexp.MustCompile(`GET /(thumbs/|wp-login|\.env|\.git)`).FindAll(log, -1)); got < 2*63 {
		t.Errorf("the browser has requested only %d of the embedded paths", got)
	}
}

func TestTheGuidesBansSpareGit(t *testing.T) {
	binary := tier.Tool(t, "git")
	s := startGuideSite(t, proxied[0], "    location / {",
		"location /git/ { auth_basic git; auth_basic_user_file accounts; set $openclaw_limit site; proxy_pass http://api; } location / {")
	repository := t.TempDir()
	git := func(args ...string) {
		cmd := exec.CommandContext(t.Context(), binary, args...)
		cmd.Dir, cmd.Env = repository, []string{"GIT_CONFIG_NOSYSTEM=1", "GIT_TERMINAL_PROMPT=0"}
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("git %s: %v: %s", args[0], err, out)
		}
	}
	git("init")
	git("-c", "user.name=test", "-c", "user.email=test@example.com", "commit", "--allow-empty", "-m", "first")
	s.pages.Handle("/git/", &cgi.Handler{Path: binary, Args: []string{"http-backend"}, Root: "/git",
		Env: []string{"GIT_HTTP_EXPORT_ALL=1", "GIT_PROJECT_ROOT=" + filepath.Dir(repository)}})
	const developer, guesser = "127.0.2.1", "127.0.2.2"
	remote := strings.Replace(s.relay(developer), "//", "//alice:secret@", 1) + "/git/" + filepath.Base(repository)
	for range 25 {
		git("fetch", remote)
	}
	s.wantServed(developer)
	s.repeat(guesser, "GET", "/git/", "Authorization", login("alice", "wrong"))
	s.wantBan(guesser, "credentials")
}

func TestTheGuidesBansStopGuessers(t *testing.T) {
	basic := proxied[0]
	basic.file = "nginx-basic.conf"
	for _, p := range append([]proxy{basic}, proxied...) {
		t.Run(p.file, func(t *testing.T) {
			s := startGuideSite(t, p)
			const atForm, atBasic, anonymous = "127.0.2.1", "127.0.2.2", "127.0.2.3"
			password := login("alice", "wrong")
			s.repeat(atForm, "POST", "/login")
			s.wantBan(atForm, "guesses")
			s.repeat(atBasic, "GET", "/login", "Authorization", password)
			s.wantBan(atBasic, "credentials")
			s.repeat(anonymous, "GET", "/login")
			s.wantServed(anonymous)
			if log, err := os.ReadFile(s.accessLog); err != nil || strings.Contains(string(log), strings.TrimPrefix(password, "Basic ")) {
				t.Errorf("want a log without the password: %v\n%s", err, log)
			}
		})
	}
}

func TestTheGuidesBansStopScanners(t *testing.T) {
	const refusals = "location /return/ { return 404; } location /deny/ { deny all; } location / {"
	addedFields := regexp.MustCompile(`,"http_referer":[^}]*`).FindString(deployed(t, "nginx.conf"))
	for log, edits := range map[string][]string{"shipped": nil, "combined": {".log openclaw;", ".log combined;"}, "JSON with fewer fields": {addedFields, ""}} {
		t.Run(log, func(t *testing.T) {
			s := startGuideSite(t, proxied[0], append(edits, "    location / {", refusals)...)
			for i, directory := range []string{"/missing", "/app", "/return", "/deny"} {
				client := fmt.Sprint("127.0.4.", i+1)
				s.repeat(client, "GET", directory+"/wp-login.php", "Accept-Language", "en", "Referer", s.url, "Sec-Fetch-Site", "same-origin")
				s.wantBan(client, "probes")
			}
			const trapped, webDAV, registry, healthCheck = "127.0.2.1", "127.0.2.2", "127.0.2.3", "127.0.2.4"
			s.call(from(trapped), "GET", "/.env", "")
			s.wantBan(trapped, "trap")
			s.repeat(webDAV, "PROPFIND", "/.env")
			s.repeat(registry, "HEAD", "/v2/app/blobs/sha256:0")
			s.repeat(healthCheck, "GET", "/healthz")
			s.wantServed(webDAV, registry, healthCheck)
		})
	}
}
