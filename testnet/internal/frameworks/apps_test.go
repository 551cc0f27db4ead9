package frameworks

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// app is a running application.
type app struct {
	addrs map[string]string // addresses by how the application is reached: direct, or through nginx by tcp or unix
	log   program.Output
}

// rule is the options of one middleware.
type rule struct {
	Limit      string   `json:"limit"`
	Key        string   `json:"key"`
	Count      string   `json:"count,omitempty"`
	Skip       bool     `json:"skip,omitempty"`
	OnDenied   bool     `json:"on_denied,omitempty"`
	Capacity   int64    `json:"capacity,omitempty"`
	RefillRate float64  `json:"refill_rate,omitempty"`
	Trusted    []string `json:"trusted_proxies,omitempty"` // nil: 127.0.0.1
	Header     string   `json:"client_address_header,omitempty"`
	Fallback   struct {
		Capacity   int64  `json:"capacity"`
		RefillRate string `json:"refill_rate"`
	} `json:"fallback,omitzero"`
}

func (o rule) networks() (trusted []netip.Prefix) {
	if o.Trusted == nil {
		return []netip.Prefix{netip.MustParsePrefix("127.0.0.1/32")}
	}
	for _, text := range o.Trusted {
		trusted = append(trusted, netip.MustParsePrefix(text))
	}
	return trusted
}

// startApp starts an application, and nginx in front of it.
func startApp(t *testing.T, flavor, nodeURL string, routes map[string][]rule) *app {
	dir, err := os.MkdirTemp("", "app") // the name of a test is too long for a socket's path
	must(t, err)
	t.Cleanup(func() { _ = os.RemoveAll(dir) })
	tcp, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	must(t, err)
	unix, err := net.ListenUnix("unix", &net.UnixAddr{Name: filepath.Join(dir, "app.sock")})
	must(t, err)
	t.Cleanup(func() { _, _ = tcp.Close(), unix.Close() })
	a := &app{addrs: map[string]string{"direct": tcp.Addr().String(), "tcp": process.FreeAddr(t), "unix": process.FreeAddr(t)}}
	encoded, err := json.Marshal(routes)
	must(t, err)
	switch flavor {
	case "net/http", "embedded":
		server := &http.Server{Handler: a.goRoutes(t, flavor, nodeURL, routes), ErrorLog: slog.NewLogLogger(slog.DiscardHandler, 0)}
		go func() { _ = server.Serve(tcp) }()
		go func() { _ = server.Serve(unix) }()
		t.Cleanup(func() { _ = server.Close() })
	case "express", "fastify", "hono":
		needPackage(t, flavor)
		a.run(t, exec.Command("node", "js/test/apps.mjs", flavor, nodeURL, string(encoded)), tcp, unix)
	default:
		needPython(t)
		a.run(t, exec.Command("/usr/bin/python3", "-B", "python/tests/apps.py", flavor, nodeURL, string(encoded)), tcp, unix)
	}
	servers := ""
	for way, upstream := range map[string]string{"tcp": a.addrs["direct"], "unix": "unix:" + unix.Addr().String()} {
		servers += fmt.Sprintf("server { listen %s; location / { proxy_pass http://%s; } }\n", a.addrs[way], upstream)
	}
	file := filepath.Join(dir, "nginx.conf")
	must(t, os.WriteFile(file, []byte(strings.ReplaceAll(nginxConfig, "SERVERS", servers)), 0o600))
	a.run(t, exec.Command("nginx", "-p", dir, "-e", "stderr", "-c", file))
	return a
}

func needPackage(t *testing.T, name string) {
	if _, err := os.Stat(clientDir + "/js/node_modules/" + name); err != nil {
		tier.Missing(t, "run npm ci --ignore-scripts in node/client/js")
	}
}

func needPython(t *testing.T) {
	if exec.Command("/usr/bin/python3", "-c", "import importlib.util as u; assert all(map(u.find_spec, 'aiohttp django fastapi flask gunicorn uvicorn'.split()))").Run() != nil {
		tier.Missing(t, "needs Debian's Python with aiohttp, Django, FastAPI, Flask, Gunicorn and Uvicorn")
	}
}

const nginxConfig = `daemon off; master_process off; pid nginx.pid;
events {}
http {
  access_log off;
  client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
  proxy_set_header Host $http_host;
  proxy_set_header X-Forwarded-For $proxy_add_x_forwarded_for;
  SERVERS
}`

// run runs a program until the test ends.
func (a *app) run(t *testing.T, cmd *exec.Cmd, listeners ...interface{ File() (*os.File, error) }) {
	if cmd.Err != nil {
		tier.Missing(t, "%v", cmd.Err)
	}
	for _, l := range listeners {
		file, err := l.File()
		must(t, err)
		defer func() { _ = file.Close() }()
		cmd.ExtraFiles = append(cmd.ExtraFiles, file)
	}
	cmd.Dir, cmd.Stdout, cmd.Stderr = clientDir, &a.log, &a.log
	cmd.Env = append(os.Environ(), "OPENCLAW_API_TOKEN="+token)
	child, err := program.Run(cmd)
	must(t, err)
	t.Cleanup(child.Kill)
}

func (a *app) goRoutes(t *testing.T, flavor, nodeURL string, routes map[string][]rule) http.Handler {
	cfg := client.Config{Nodes: []string{nodeURL}, Token: token, OnFailure: client.FailClosed, Timeout: patience}
	for _, rules := range routes {
		if rules[0].Fallback.Capacity > 0 {
			cfg.OnFailure, cfg.Timeout = client.FailOpenOnOutage, time.Second
		}
	}
	remote, err := client.New(cfg)
	must(t, err)
	limit := remote.MiddlewareFor
	if flavor == "embedded" {
		limit = embed(t).Middleware
	}
	mux := http.NewServeMux()
	for name, rules := range routes {
		var h http.Handler = http.HandlerFunc(hello)
		for i := range rules {
			options := rules[len(rules)-1-i].config(slog.New(slog.NewTextHandler(&a.log, nil)))
			options.OnFailure = middleware.Fallback(cfg.OnFailure)
			h = limit(options)(h)
		}
		mux.Handle("/"+name+"/", http.StripPrefix("/"+name, h))
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		defer func() {
			if recover() != nil {
				w.WriteHeader(http.StatusInternalServerError)
			}
		}()
		mux.ServeHTTP(w, r)
	})
}

func hello(w http.ResponseWriter, r *http.Request) {
	status, err := strconv.Atoi(cmp.Or(r.FormValue("status"), "200"))
	if err != nil {
		panic(err)
	}
	w.WriteHeader(status)
}

func (o rule) config(log *slog.Logger) middleware.Config {
	cfg := middleware.Config{
		Limit: o.Limit, OnFailure: middleware.FailClosed, Logger: log, ConfiguredKeys: o.Key == "config", ByAddress: o.Key == "address",
		TrustedProxies: o.networks(), ClientAddressHeader: o.Header, Fallback: middleware.FallbackLimit(o.Fallback),
		Count: map[string]func(int) bool{"failed": middleware.Failed, "successful": middleware.Successful}[o.Count],
		Skip:  func(r *http.Request) bool { return o.Skip && r.Header.Get("X-Skip") != "" },
	}
	if o.Capacity > 0 {
		cfg.Size = func(*http.Request) (int64, string) { return o.Capacity, fmt.Sprintf("%.0f/h", o.RefillRate*3600) }
	}
	if o.Key == "number" {
		cfg.Key = func(r *http.Request) string { return r.Header.Get("X-User") }
	}
	if o.OnDenied {
		cfg.OnDenied = func(w http.ResponseWriter, _ *http.Request, p api.Problem) {
			w.WriteHeader(http.StatusTeapot)
			_, _ = io.WriteString(w, string(p.Reason))
		}
	}
	return cfg
}

// embed runs a node in this process.
func embed(t *testing.T) *node.Node {
	cfg, _, err := config.Parse("", []byte(withExample(t, limits)))
	must(t, err)
	cfg = cfg.Embedded()
	cfg.Logger = slog.New(slog.DiscardHandler)
	n, err := node.New(cfg)
	must(t, err)
	ctx, stop := context.WithCancel(context.Background())
	stopped := make(chan error)
	go func() { stopped <- n.Run(ctx) }()
	t.Cleanup(func() { stop(); <-stopped })
	eventually(t, "a decision", func() bool {
		res, _ := n.Decide(node.Request{Limit: "exact", Key: "probe"})
		return res.Allowed
	})
	return n
}
