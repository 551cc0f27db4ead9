package deploy_test

import (
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
	"github.com/openclaw/edge/testnet/wallclock"
)

// nginxMain stands in for a distribution's nginx.conf, which includes the shipped file.
const nginxMain = `daemon off; worker_processes 1; pid nginx.pid; error_log stderr info;
events { worker_connections 256; }
http { access_log off;
client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
include shipped.conf; }`

type proxiedAPI struct {
	*testing.T
	*proxy
	binary, dir, url string
	api              *httptest.Server
	node             string // the address of the first node
	operatorToken    string // of the node that was started last
	lastNode         string // the address of that node
	stopNode         func()
	stop             func()
	config, shipped  string // the name of the proxy's config file, and its content as shipped, with the test's addresses
	inner            string // the address of the internal listener that HAProxy or nginx sends requests to itself on
	limits           string // the config of the next node to start
	log              program.Output
}

const limitsOfTheTest = `
limits:
  - {name: per-user, capacity: 3, refill_rate: 1/d, key: {header: X-User-ID}}
  - {name: per-day, capacity: 100, window: day, warn_at: 1%, key: {header: X-User-ID}}
  - {name: per-ip, capacity: 3, refill_rate: 1/d, key: {ip: true}}
  - {name: open, capacity: unlimited, key: ip}
groups: {api: [per-user, per-day]}
`

func newProxied(t *testing.T, p *proxy, binary string) *proxiedAPI {
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8, which only Linux has by default")
	}
	w := &proxiedAPI{T: t, proxy: p, binary: binary, dir: t.TempDir(), config: p.file, limits: limitsOfTheTest, stop: func() {}}
	w.api = httptest.NewServer(http.HandlerFunc(func(rw http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		rw.Header().Set("X-Seen-User", strings.Join(r.Header.Values("X-User-ID"), ", "))
		if p.program == "traefik" { // Traefik sends the RateLimit headers to the API instead of the client, so echo them
			for name, values := range r.Header {
				if strings.Contains(name, "Ratelimit") {
					rw.Header()[name] = values
				}
			}
		}
		if r.URL.Path == "/broken" {
			rw.WriteHeader(500)
		}
		if r.URL.Path == "/forbidden" {
			rw.WriteHeader(403)
		}
		fmt.Fprintf(rw, "%s %s %s", r.Method, r.URL.RequestURI(), body)
	}))
	t.Cleanup(func() {
		w.api.Close()
		if t.Failed() {
			t.Log(w.log.String())
		}
	})
	front := process.FreeAddr(t)
	w.url = "http://" + front

	if p.program == "nginx" {
		if os.Getuid() == 0 {
			w.write("main.conf", "user root; "+nginxMain) // otherwise the workers cannot write to the test's directory
		} else {
			w.write("main.conf", nginxMain)
		}
		w.config = "shipped.conf"
	}
	w.write(w.config, deployed(t, p.file))
	w.node, w.stopNode = w.startNode(false)
	w.replace("127.0.0.1:8080", w.node)
	w.replace("127.0.0.1:3000", w.api.Listener.Addr().String())
	if p.program != "traefik" { // Traefik gets its listen address as an argument
		w.replace("127.0.0.1:8000", front)
	}
	w.inner = process.FreeAddr(t)
	w.write(w.config, strings.ReplaceAll(w.read(), "127.0.0.1:8089", w.inner))
	if p.program == "haproxy" {
		w.write("openclaw.lua", deployed(t, "openclaw.lua"))
		w.replace("lua-load openclaw.lua", "lua-load "+filepath.Join(w.dir, "openclaw.lua"))
	}
	w.shipped = w.read()
	return w
}

// read returns the current content of the proxy's config file.
func (w *proxiedAPI) read() string {
	w.Helper()
	text, err := os.ReadFile(filepath.Join(w.dir, w.config))
	if err != nil {
		w.Fatal(err)
	}
	return string(text)
}

func (w *proxiedAPI) write(name, text string) {
	w.Helper()
	if err := os.WriteFile(filepath.Join(w.dir, name), []byte(text), 0o644); err != nil {
		w.Fatal(err)
	}
}

// replace replaces old with now in the proxy's config file. It fails the test if the file does not
// contain old.
func (w *proxiedAPI) replace(old, now string) {
	w.Helper()
	text := w.read()
	if !strings.Contains(text, old) {
		w.Fatalf("%s does not speak of %s", w.file, old)
	}
	w.write(w.config, strings.ReplaceAll(text, old, now))
}

// with restarts the proxy with the shipped configuration, after applying the replacements in
// oldnew, which are pairs of old and new text.
func (w *proxiedAPI) with(oldnew ...string) {
	w.stop()
	w.write(w.config, strings.NewReplacer(oldnew...).Replace(w.shipped))
	w.start()
}

// startNode runs a node in this process, with or without legacy_headers.
func (w *proxiedAPI) startNode(legacy bool) (address string, stop func()) {
	wallclock.AvoidResets(w.T, w.limits)
	w.write("edge.yaml", w.limits)
	c, _, err := config.Read(filepath.Join(w.dir, "edge.yaml"))
	if err != nil {
		w.Fatal(err)
	}
	c = nodetest.Local(c, w.TempDir())
	c.LegacyHeaders, c.UnixReset = legacy, legacy
	_, at, stop := nodetest.Start(w.T, c, node.New)
	token, err := os.ReadFile(c.DataFile("operator.token"))
	if err != nil {
		w.Fatal(err)
	}
	w.lastNode, w.operatorToken = at.HTTP, strings.TrimSpace(string(token))
	return at.HTTP, stop
}

// block blocks a customer, such as org=acme, on the node at this address. The reason is "unpaid".
func block(t *testing.T, address, operatorToken, customer string) {
	t.Helper()
	r, err := http.NewRequest("PUT", "http://"+address+"/-/plans/"+customer, strings.NewReader(`{"blocked":"unpaid"}`))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+operatorToken)
	resp, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	if got := read(t, resp); got.status != 200 {
		t.Fatalf("blocking %s: %+v", customer, got)
	}
}

// start starts the proxy, and returns once it accepts requests. The proxy runs until w.stop is called.
func (w *proxiedAPI) start() {
	cmd := exec.Command(w.binary, w.args(w.dir, strings.TrimPrefix(w.url, "http://"))...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = w.dir, &w.log, &w.log
	cmd.Env = append(os.Environ(), "HOME="+w.dir, "XDG_DATA_HOME="+w.dir, "XDG_CONFIG_HOME="+w.dir)
	if err := cmd.Start(); err != nil {
		w.Fatal(err)
	}
	exited := make(chan struct{})
	go func() {
		defer close(exited)
		cmd.Wait()
	}()
	w.stop = sync.OnceFunc(func() {
		cmd.Process.Signal(syscall.SIGTERM)
		<-exited
	})
	w.Cleanup(w.stop)
	nodetest.Eventually(w, "the proxy listens", func() bool {
		select {
		case <-exited:
			w.Fatalf("%s does not start", w.program)
		default:
		}
		if w.program == "traefik" { // Traefik listens before it has loaded its config file
			resp, err := http.Get(w.url)
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			text, _ := io.ReadAll(resp.Body)
			return string(text) != "404 page not found\n"
		}
		conn, err := net.Dial("tcp", strings.TrimPrefix(w.url, "http://"))
		if err == nil {
			conn.Close()
		}
		return err == nil
	})
}

// from returns a client that connects from ip, which must be in 127.0.0.0/8.
func from(ip string) *http.Client {
	dialer := &net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(ip)}, Timeout: patience}
	return &http.Client{Transport: &http.Transport{DialContext: dialer.DialContext, DisableKeepAlives: true}, Timeout: patience}
}

// login returns the Authorization header value for HTTP Basic authentication.
func login(name, password string) string {
	return "Basic " + base64.StdEncoding.EncodeToString([]byte(name+":"+password))
}

type reply struct {
	status int
	header http.Header
	body   string
}

func (w *proxiedAPI) call(c *http.Client, method, path, body string, headers ...string) reply {
	w.Helper()
	r, err := http.NewRequest(method, w.url+path, strings.NewReader(body))
	if err != nil {
		w.Fatal(err)
	}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Add(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	resp, err := c.Do(r)
	if err != nil {
		w.Fatalf("%v\n%s", err, w.log.String())
	}
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		w.Fatal(err)
	}
	return reply{resp.StatusCode, resp.Header, string(text)}
}

// The manual's recipe, with its config and its edit of nginx.conf, gives each API key its own bucket.
func TestNginxLimitsByAPIKey(t *testing.T) {
	binary := tier.Tool(t, "nginx")
	page, err := os.ReadFile("../docs/integrations/proxies/nginx.md")
	if err != nil {
		t.Fatal(err)
	}
	edit := regexp.MustCompile(`sed 's/(.+?)/(.+?)/'`).FindStringSubmatch(string(page))
	if edit == nil {
		t.Fatal("the page has no sed command")
	}
	limits := strings.Replace(blocks(string(page), "yaml")[0], "600/m", "1/d", 1) // no refill during the test
	n := process.Start(t, process.Options{Config: limits})
	n.Ready(patience)
	w := newProxied(t, &proxied[0], binary)
	w.with(w.node, n.HTTP, edit[1], edit[2])

	c := from("127.0.0.2")
	for i := range 101 {
		want := 200
		if i == 100 {
			want = 429
		}
		if r := w.call(c, "GET", "/orders", "", "X-API-Key", "sk-123"); r.status != want {
			t.Fatalf("request %d: %+v, want %d", i, r, want)
		}
	}
	if r := w.call(c, "GET", "/orders", "", "X-API-Key", "sk-456"); r.status != 200 {
		t.Errorf("another API key: %+v, want 200", r)
	}
	if r := w.call(c, "GET", "/orders", ""); r.status != 400 {
		t.Errorf("no API key: %+v, want 400", r)
	}
}
