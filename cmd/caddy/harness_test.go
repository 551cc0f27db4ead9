package main

import (
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
)

const (
	patience = 30 * time.Second
	asCaddy  = "TEST_BINARY_IS_CADDY"
)

// TestMain turns the test binary into Caddy on request, which saves linking a second one. Tests run
// in the repository's root.
func TestMain(m *testing.M) {
	if os.Getenv(asCaddy) != "" {
		main()
		return
	}
	if err := os.Chdir("../.."); err != nil {
		panic(err)
	}
	code := m.Run()
	process.Cleanup()
	os.Exit(code)
}

// instance is one Caddy, with its own ports and directories. In a Caddyfile, $SITE, $API, $GOSSIP
// and $DIR stand for them.
type instance struct {
	t                        testing.TB
	dir                      string
	site, admin, api, gossip string
	env                      []string
	log                      program.Output
	child                    *program.Child
	pid                      int
}

func newInstance(t testing.TB, limits string) *instance {
	c := &instance{t: t, dir: t.TempDir(), site: process.FreeAddr(t), admin: process.FreeAddr(t), api: process.FreeAddr(t), gossip: process.FreeAddr(t)}
	c.write("edge.yaml", limits)
	t.Cleanup(func() {
		if c.child != nil {
			c.child.Kill()
		}
		if t.Failed() {
			log := c.log.String()
			t.Logf("the end of Caddy's log:\n%s", log[max(0, len(log)-3000):])
		}
	})
	return c
}

// trustLoopback lets a test choose the client's address with X-Forwarded-For.
const trustLoopback = "servers {\ntrusted_proxies static 127.0.0.1/32\ntrusted_proxies_strict\n}\n"

// edge returns the global options for a node.
func edge(options string) string {
	return trustLoopback + "openclaw_edge $DIR/edge.yaml {\nhttp $API\ndata_dir $DIR/node\n" + options + "\n}\n"
}

// caddyfile returns a Caddyfile with one site.
func caddyfile(global, site string) string {
	return "{\n" + global + "\n}\nhttp://:$PORT {\nbind 127.0.0.1\n" + site + "\n}\n"
}

// expand fills in a Caddyfile, which must begin with a global block.
func (c *instance) expand(text string) string {
	_, port, _ := strings.Cut(c.site, ":")
	text = strings.Replace(text, "{\n", "{\nadmin "+c.admin+"\nauto_https off\ndefault_bind 127.0.0.1\n", 1)
	return strings.NewReplacer("$SITE", c.site, "$PORT", port, "$API", c.api, "$GOSSIP", c.gossip, "$DIR", c.dir).Replace(text)
}

func (c *instance) write(name, text string) string {
	path := filepath.Join(c.dir, name)
	must(c.t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

func (c *instance) command(verb, text string) *exec.Cmd {
	self, err := os.Executable()
	must(c.t, err)
	cmd := exec.Command(self, verb, "--config", c.write("Caddyfile", c.expand(text)))
	cmd.Env = append([]string{asCaddy + "=1", "HOME=" + c.dir, "XDG_DATA_HOME=" + c.dir + "/data", "XDG_CONFIG_HOME=" + c.dir + "/config"}, c.env...)
	return cmd
}

// run starts Caddy, and waits until it has started all its apps.
func (c *instance) run(text string) *instance {
	c.t.Helper()
	const started = "serving initial configuration"
	before := strings.Count(c.log.String(), started)
	cmd := c.command("run", text)
	cmd.Stdout, cmd.Stderr = &c.log, &c.log
	child, err := program.Run(cmd)
	must(c.t, err)
	c.child, c.pid = child, cmd.Process.Pid
	eventually(c.t, "Caddy's start", func() bool {
		select {
		case <-child.Ended:
			c.t.Fatal("Caddy has exited: ", child.Err)
		default:
		}
		return strings.Count(c.log.String(), started) > before
	})
	return c
}

func (c *instance) stop() {
	c.child.Signal(syscall.SIGTERM)
	<-c.child.Ended
	must(c.t, c.child.Err)
}

// reload loads a Caddyfile, even if it has not changed.
func (c *instance) reload(text string) response {
	return send(c.t, http.MethodPost, "http://"+c.admin+"/load", c.expand(text), "Content-Type", "text/caddyfile", "Cache-Control", "must-revalidate")
}

func (c *instance) mustReload(text string) {
	c.t.Helper()
	if r := c.reload(text); r.status != http.StatusOK || strings.Contains(r.body, `"error"`) {
		c.t.Fatal(r.body)
	}
}

func (c *instance) awaitLog(text string) {
	c.t.Helper()
	eventually(c.t, text, func() bool { return strings.Contains(c.log.String(), text) })
}

func (c *instance) get(path string, header ...string) response {
	return send(c.t, http.MethodGet, "http://"+c.site+path, "", header...)
}

// expect sends one request for each status, and returns the last response.
func (c *instance) expect(path string, header []string, want ...int) (last response) {
	c.t.Helper()
	var got []int
	for range want {
		last = c.get(path, header...)
		got = append(got, last.status)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("%s %q: got %v, want %v; %s", path, header, got, want, last.body)
	}
	return last
}

// cli runs a command of openclaw-edge against the node in Caddy.
func (c *instance) cli(args ...string) string {
	c.t.Helper()
	out, err := exec.Command(process.Binary(c.t), append(args, "--addr", c.api, "--data-dir", c.dir+"/node")...).CombinedOutput()
	if err != nil {
		c.t.Fatalf("%s: %v\n%s", args, err, out)
	}
	return string(out)
}

func (c *instance) awaitReady() {
	c.t.Helper()
	eventually(c.t, "a ready node", func() bool {
		r, err := try(http.MethodGet, "http://"+c.api+"/readyz", "")
		return err == nil && r.status == http.StatusOK
	})
}

func from(address string) []string { return []string{"X-Forwarded-For", address} }

type response struct {
	status int
	header http.Header
	body   string
}

// client opens a connection for each request, so that a reload cannot close an idle one.
var client = &http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}

// try sends a request. header has names and values in turns.
func try(method, url, body string, header ...string) (response, error) {
	req, err := http.NewRequest(method, url, strings.NewReader(body))
	if err != nil {
		return response{}, err
	}
	for pair := range slices.Chunk(header, 2) {
		req.Header.Set(pair[0], pair[1])
	}
	req.Host = req.Header.Get("Host")
	resp, err := client.Do(req)
	if err != nil {
		return response{}, err
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	return response{resp.StatusCode, resp.Header, string(text)}, err
}

func send(t testing.TB, method, url, body string, header ...string) response {
	t.Helper()
	r, err := try(method, url, body, header...)
	must(t, err)
	return r
}

// left returns the tokens that a response reports.
func (r response) left() (tokens int) {
	_, rest, _ := strings.Cut(r.header.Get("RateLimit"), ";a=")
	if _, err := fmt.Sscanf(rest, "%d", &tokens); err != nil {
		return -1
	}
	return tokens
}

func read(t testing.TB, path string) string {
	text, err := os.ReadFile(path)
	must(t, err)
	return string(text)
}

func contains(t testing.TB, text, want string) {
	t.Helper()
	if !strings.Contains(text, want) {
		t.Errorf("%q is not in: %.1500s", want, text)
	}
}

func eventually(t testing.TB, what string, ok func() bool) {
	t.Helper()
	for began := time.Now(); !ok(); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > patience {
			t.Fatal("timed out waiting for ", what)
		}
	}
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
