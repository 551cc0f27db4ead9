package production_test

import (
	"fmt"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/production"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	siteAddress = "127.0.0.1:8000"
	deploy      = "cmd/openclaw-edge/deploy/"
)

// world is a production cluster with a site for each caller.
type world struct {
	*production.Cluster
	t      *testing.T
	source string // the checkout that has the callers' packages and files; the instructions are always those of this one
	laptop access
	all    []*site
	rounds int // of visits so far
}

// A site is a caller on its machine, which has the caller's name.
type site struct {
	*world
	caller
	number  int
	dir     string         // has ca.pem and client.env, and links to the checkout's cmd and to production
	program *program.Child // nil if the site runs in the test's process
}

// limits is the edit of init's config. The limit per-ip hardly refills, so a bucket counts the
// decisions for its key. The group is for LiteLLM.
const limits = `s/capacity: 100 /capacity: 10000 /; s|refill_rate: 10 |refill_rate: 1/d |
/^limits:/i groups: {chat: [per-ip, tokens, money]}
/^limits:/a\  - {name: per-user, key: ip, capacity: 10000, refill_rate: 1/d}
/^limits:/a\  - {name: tokens, key: ip, capacity: 1000000, refill_rate: 1000, counts: tokens}
/^limits:/a\  - {name: money, key: ip, capacity: 1000000, refill_rate: 1000, counts: usd_micros}
`

// connect starts a cluster, blocks a customer, and sets up the callers as the manual says.
func connect(t *testing.T, o production.Options, source string, callers []caller) *world {
	callers = installed(t, callers)
	for _, c := range callers {
		o.Callers = append(o.Callers, c.name)
	}
	_, rules, _ := strings.Cut(block(t, "integrations/envoy.md", "yaml"), "\nenvoy:")
	o.Edit = limits + "$a envoy:" + strings.ReplaceAll(strings.TrimRight(rules, "\n"), "\n", "\\\n")
	o.Environment = []string{needs(t, "Envoy", "OPENCLAW_GRPC="), needs(t, "Redis", "OPENCLAW_REDIS=")}
	w := &world{Cluster: production.Start(t, o), t: t, source: source}
	w.laptop = accessFromLaptop(w.Cluster)
	w.Run("ssh " + nearest + " openclaw-edge plan block ip=" + blockedVisitor + " unpaid")
	for i, c := range callers {
		s := &site{world: w, caller: c, number: i, dir: filepath.Join(w.Dir, c.name, "site")}
		w.Run(fmt.Sprintf("install -Dt %q production/{ca.pem,client.env} || install -Dt %[1]q production/client.env; ln -s $PWD/production %q %[1]q",
			s.dir, source+"/cmd"))
		c.start(s)
		w.all = append(w.all, s)
	}
	for _, s := range w.all {
		s.awaitListener()
	}
	for _, host := range production.Nodes {
		w.Await("ssh "+host+" openclaw-edge plan list", blockedVisitor)
	}
	return w
}

// installed skips the test if a program is missing. Only Traefik is optional, and is left out instead.
func installed(t *testing.T, callers []caller) []caller {
	for _, tool := range []string{"nginx", "haproxy", "caddy", "node"} {
		tier.Tool(t, tool)
	}
	if exec.CommandContext(t.Context(), "/usr/bin/python3", "-c", "import aiohttp, redis").Run() != nil {
		tier.Missing(t, "Python's aiohttp or redis is not installed")
	}
	return slices.DeleteFunc(slices.Clone(callers), func(c caller) bool {
		if _, err := exec.LookPath(c.name); err == nil || c.name != "traefik" {
			return false
		}
		t.Run(c.name, func(t *testing.T) {
			t.Skip("optional: it needs traefik, which bash testnet/test.sh installs if micromamba is available")
		})
		return true
	})
}

// run starts the site's program in its directory, with the variables of client.env.
func (s *site) run(command string) {
	s.program = s.Background(s.name, fmt.Sprintf("cd %q; set -a; . ./client.env; HOME=$PWD; %s", s.dir, command))
}

// awaitListener sends no request, so that a client's first call is judged too. If the program ends
// instead, its row fails at the first visit.
func (s *site) awaitListener() {
	if s.program == nil {
		return
	}
	s.Eventually(func() error {
		select {
		case <-s.program.Ended:
			return nil
		default:
		}
		conn, err := s.Dial(s.t.Context(), s.name, "", siteAddress)
		if err == nil {
			conn.Close()
		}
		return err
	})
}

// configure follows the section "Connect to a production cluster" of a page: it installs the CA,
// and runs the first commands, with these replacements.
func (s *site) configure(page string, oldnew ...string) {
	_, section, _ := strings.Cut(manual(s.t, page), "\n## Connect to a production cluster\n")
	_, ca, _ := strings.Cut(section, "Copy `production/ca.pem` to `")
	ca, _, _ = strings.Cut(ca, "`")
	_, commands, _ := strings.Cut(section, "```sh\n")
	commands, _, _ = strings.Cut(commands, "```")
	for pair := range slices.Chunk(oldnew, 2) {
		commands = replace(s.t, commands, pair[0], pair[1])
	}
	s.Run(fmt.Sprintf("cd %q; [ ! -e ca.pem ] || ssh %s install -Dm644 $PWD/ca.pem %s\n%s", s.dir, s.name, ca, commands))
}

// configureProxy makes a file of the same name from a shipped one, and starts the API behind the proxy.
func (s *site) configureProxy(file string) {
	s.configure("integrations/proxies.md", "nginx.conf > openclaw.conf", file+" > "+file)
	if s.options {
		account := "alice:$2b$04$abcdefghijklmnopqrstuu2r9OfJnfCsdneAXAGHnS4UpFFP8WIrW\n"
		if s.name == "caddy" {
			account = strings.Replace(account, ":", " ", 1)
		}
		write(s.t, s.dir+"/accounts", account)
		s.Run(fmt.Sprintf(`cd %q; sed -i -E '/#default$/d; s/#(user|peruser|anon|cors|log|balancer|strict) //g; s|/var/log/[a-z]+/||' %s`, s.dir, file))
	}
	s.Serve(s.name, "127.0.0.1:3000", http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if s.name == "traefik" { // it sends the header to the API instead of the visitor
			w.Header().Set("RateLimit", r.Header.Get("RateLimit"))
		}
	}))
}

func nginx(file string) func(*site) {
	return func(s *site) {
		s.configureProxy(file)
		write(s.t, s.dir+"/main.conf", `user root; daemon off; pid nginx.pid; error_log stderr warn; events {}
http { access_log off; client_body_temp_path body; proxy_temp_path proxy; fastcgi_temp_path fastcgi; uwsgi_temp_path uwsgi; scgi_temp_path scgi;
include `+file+"; }")
		s.run("nginx -e stderr -p $PWD -c main.conf")
	}
}

func haproxy(s *site) {
	s.configureProxy("haproxy.cfg")
	s.run("cp " + deploy + "openclaw.lua .; haproxy -db -f haproxy.cfg")
}

func caddy(s *site) {
	s.configureProxy("Caddyfile")
	s.run("caddy run --config Caddyfile")
}

func traefik(s *site) {
	s.configureProxy("traefik-dynamic.yaml")
	_, flags, _ := strings.Cut(read(s.t, s.dir, "traefik-dynamic.yaml"), "#   traefik ")
	flags, _, _ = strings.Cut(flags, "\n")
	s.run("traefik --global.checknewversion=false " + flags)
	s.awaitListener()
	s.Eventually(func() error { // it listens before it has read the file
		if r := s.get("127.0.0.2"); r.status == http.StatusNotFound {
			return fmt.Errorf("traefik has no route: %+v", r)
		}
		return nil
	})
}

func goClient(s *site) {
	needs(s.t, "Go", "RootCAs") // the application follows these words
	needs(s.t, "Go", "Config.TLS")
	s.build("goapp")
	s.run("./app")
}

func embeddedNode(s *site) {
	s.build("embedded")
	node := "production/" + nearest + "/"
	s.run(fmt.Sprintf(". %s; ./app %s %s:7946", node+needs(s.t, "embedded", "environment"), node+needs(s.t, "embedded", "edge.yaml"), s.Addr(s.name)))
}

// build makes ./app from a Go program in testdata, with the packages of the site's checkout. An
// overlay adds it to that module.
func (s *site) build(name string) {
	main := filepath.Join(s.source, name, "main.go")
	write(s.t, s.dir+"/overlay.json", fmt.Sprintf(`{"Replace": {%q: %q}}`, main, s.testdata(name+"/main.go")))
	build := exec.CommandContext(s.t.Context(), "go", "build", "-overlay", s.dir+"/overlay.json", "-ldflags=-w", "-o", s.dir+"/app", main)
	build.Dir = s.source
	if out, err := build.CombinedOutput(); err != nil {
		s.t.Fatalf("%v: %v\n%s", build, err, out)
	}
}

func javaScriptClient(s *site) {
	write(s.t, s.dir+"/app.mjs", read(s.t, s.testdata("app.mjs")))
	must(s.t, os.Mkdir(s.dir+"/node_modules", 0o755))
	must(s.t, os.Symlink(s.source+"/node/client/js", s.dir+"/node_modules/openclaw-edge"))
	s.run(needs(s.t, "Node.js", "NODE_") + " node app.mjs")
}

func pythonClient(kind string) func(*site) {
	return func(s *site) {
		s.python(s.source+"/node/client/python/src", kind, needs(s.t, "Python", "tls="))
	}
}

// liteLLMCallback edits the call at the end of the file. The hooks run without LiteLLM, which only
// the weekly tests install.
func liteLLMCallback(s *site) {
	callback, settings, _ := strings.Cut(read(s.t, s.source, deploy, "litellm/openclaw.py"), "\nlimiter = Limiter(\n")
	settings = replace(s.t, settings, `["http://127.0.0.1:8080"]`, `os.environ["OPENCLAW_URLS"].split(",")`)
	settings = replace(s.t, settings, "keys=", `keys={"ip": ["user_id"]},  # instead of `)
	if _, err := os.Stat(s.dir + "/ca.pem"); err == nil {
		settings = "    " + needs(s.t, "LiteLLM", "tls=") + ",\n" + settings
	}
	write(s.t, s.dir+"/litellm/openclaw.py", callback+"\nlimiter = Limiter(\n"+settings)
	write(s.t, s.dir+"/testdata/litellm/standins.py", read(s.t, checkout(s.t), deploy, "testdata/litellm/standins.py"))
	s.python(s.dir+"/testdata/litellm", "litellm")
}

func redisClient(s *site) {
	example := replace(s.t, block(s.t, "integrations/redis.md", "python"), "port=6379,", "port=6379, "+needs(s.t, "Redis", "host=")+",")
	write(s.t, s.dir+"/example.py", replace(s.t, example, "per-user", "per-ip"))
	s.python(s.dir, "redis")
}

// python runs app.py, which finds its modules in path.
func (s *site) python(path string, arguments ...string) {
	s.run(fmt.Sprintf("PYTHONPATH=%q /usr/bin/python3 -B %q '%s'", path, s.testdata("app.py"), strings.Join(arguments, "' '")))
}

func (s *site) testdata(name string) string {
	path, err := filepath.Abs(filepath.Join("testdata", name))
	must(s.t, err)
	return path
}
