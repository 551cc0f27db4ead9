package main

import (
	"errors"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
)

// played are the documents whose commands a reader types on one machine, in this order.
var played = []string{"README.md", "cmd/openclaw-edge/README.md", "cmd/openclaw-edge/LIMITS.md", "cmd/openclaw-edge/PLANS.md", "cmd/openclaw-edge/REDIS.md", "cmd/openclaw-edge/API.md", "cmd/openclaw-edge/deploy/README.md"}

// Every command of the documents does what is written below it. The nodes of one page still run when
// the next page is read.
func TestCommandsOfTheDocumentsWork(t *testing.T) {
	if testing.Short() {
		t.Skip("short: it starts nodes and proxies")
	}
	for _, tool := range []string{"bash", "curl", "grep", "sort", "uniq", "caddy", "haproxy", "openssl", "systemd-analyze"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip(err)
		}
	}
	r := newReader(t)
	for name, text := range documents(t) {
		if len(blocks(text, "console")) > 0 && !slices.Contains(played, name) {
			t.Errorf("%s has commands that nobody plays", name)
		}
	}
	for _, name := range played {
		if !t.Run(name, func(t *testing.T) { r.play(t, documents(t)[name]) }) {
			return // the next page needs what this one started
		}
	}
	r.metrics(t)
	for _, p := range r.running {
		p.stop(t)
	}
}

// play types the commands of one document.
func (r *reader) play(t *testing.T, text string) {
	r.t = t
	r.files(text)
	for _, block := range blocks(text, "console") {
		for _, c := range commands(block) {
			if staying.MatchString(c.text) {
				r.start(c)
			} else {
				r.run(c)
			}
		}
	}
}

// staying are programs that run until somebody ends them.
var staying = regexp.MustCompile(`^(go run ./cmd/openclaw-edge( --.*)?$|caddy\b|haproxy\b)`)

// command is one line after a prompt, and the output written below it.
type command struct{ text, output string }

func commands(block string) (all []command) {
	for line := range strings.Lines(block) {
		if text, ok := strings.CutPrefix(line, "$ "); ok {
			all = append(all, command{text: strings.TrimSpace(text)})
		} else if len(all) > 0 {
			all[len(all)-1].output += line
		}
	}
	return all
}

// reader is somebody who follows the documents, in a directory and on ports of their own.
type reader struct {
	all     *testing.T // what is started lives as long as this
	t       *testing.T // of the page that is read now
	dir     string
	env     []string
	ports   map[string]string // as written: as used
	running []*served
}

func newReader(t *testing.T) *reader {
	r := &reader{all: t, t: t, dir: t.TempDir(), ports: map[string]string{}}
	self, err := os.Executable()
	err = errors.Join(err, os.Symlink(self, filepath.Join(r.dir, "openclaw-edge"))) // TestMain knows the name
	if err != nil {
		t.Fatal(err)
	}
	written := deployed(t, "haproxy.cfg")
	for _, name := range played {
		written += documents(t)[name]
	}
	for _, m := range portWritten.FindAllStringSubmatch(written, -1) {
		if r.ports[m[1]] == "" {
			_, r.ports[m[1]], _ = net.SplitHostPort(process.FreeAddr(t))
		}
	}
	r.env = []string{
		"PATH=" + r.dir + ":" + os.Getenv("PATH"), "HOME=" + r.dir, "LC_ALL=C", "OPENCLAW_NODE=laptop",
		// The defaults' place is taken by what is free here; flags come before these.
		"OPENCLAW_HTTP=127.0.0.1:" + r.ports["8080"], "OPENCLAW_GOSSIP=127.0.0.1:" + r.ports["7946"],
		"OPENCLAW_METRICS_PORT=" + r.ports["9100"], "OPENCLAW_GRPC=127.0.0.1:0", "OPENCLAW_ADDR=127.0.0.1:" + r.ports["8080"],
		"CADDY_ADMIN=" + process.FreeAddr(t), // the default may be another Caddy's
	}
	return r
}

var portWritten = regexp.MustCompile(`(?:127\.0\.0\.1:|--metrics-port=)(\d+)`)

// moved puts the ports that are used in the place of those that are written.
func (r *reader) moved(text string) string {
	return portWritten.ReplaceAllStringFunc(text, func(s string) string {
		port := portWritten.FindStringSubmatch(s)[1]
		return strings.TrimSuffix(s, port) + r.ports[port]
	})
}

func (r *reader) bash(text string) *exec.Cmd {
	text = r.moved(text)
	text = strings.ReplaceAll(text, "go run ./cmd/openclaw-edge", "openclaw-edge")
	cmd := exec.CommandContext(r.all.Context(), "bash", "-c", text)
	cmd.Dir, cmd.Env = r.dir, r.env
	return cmd
}

// plain makes an output comparable: ports as written, and what differs from run to run gone.
func (r *reader) plain(output string) string {
	for written, used := range r.ports {
		output = strings.ReplaceAll(output, "127.0.0.1:"+used, "127.0.0.1:"+written)
	}
	output = strings.ReplaceAll(output, "\r\n", "\n")
	for _, v := range variable {
		output = v.pattern.ReplaceAllString(output, v.by)
	}
	return strings.TrimSpace(output)
}

var variable = []struct {
	pattern *regexp.Regexp
	by      string
}{
	{regexp.MustCompile(`OpenClaw Edge \S+:`), "OpenClaw Edge VERSION:"},
	{regexp.MustCompile(`(?m)^Date: .*$`), "Date: NOW"},
	{regexp.MustCompile(`(?m)^Content-Length: .*$`), "Content-Length: N"},
	{regexp.MustCompile(`(?m)^Retry-After: [1-9]\d*$`), "Retry-After: N"},
	{regexp.MustCompile(`a=\d+;w=[1-9]\d*;r=\d+;t=[1-9]\d*`), "a=N;w=N;r=N;t=N"},
	{regexp.MustCompile(`("allowed":false.*"remaining":)\d+(.*"retry_after_ms":)[1-9]\d*`), "${1}N${2}N"},
	{regexp.MustCompile(`"tokens":\d+(,"used":[\d.]+)?`), `"tokens":N`},
	{regexp.MustCompile(`"writer":"[0-9a-f]+"`), `"writer":"W"`},
	{regexp.MustCompile(`"id":"[\w-]{32}`), `"id":"ID`},
	{regexp.MustCompile(`"expires_at":"[\d-]{10}T[\d:]{8}Z"`), `"expires_at":"THEN"`},
	{regexp.MustCompile(`(resets_at":"|resets at )[\dT:Z-]+`), "${1}THEN"},
	{regexp.MustCompile(`(?m)^ *\d+ (\d{3})$`), "N $1"},
}

const patience = 30 * time.Second

// run runs a command. What only looks is looked at again until it shows what is written: news needs
// a round, a drill half a second. A look through a proxy takes a token, which the pause refills.
func (r *reader) run(c command) {
	r.t.Helper()
	want := r.plain(c.output)
	for end := time.Now().Add(patience); ; time.Sleep(200 * time.Millisecond) {
		out, err := r.bash(c.text).Output()
		got := r.plain(string(out))
		if err == nil && got == want {
			return
		}
		if strings.Contains(c.text, "-X POST") || time.Now().After(end) {
			r.t.Fatalf("$ %s\n%v\ngot:\n%s\nwant:\n%s", c.text, err, got, want)
		}
	}
}

// served is a program that stays.
type served struct {
	text string
	cmd  *exec.Cmd
	done chan error
	out  program.Output
	log  program.Output
}

// start starts a program, unless it runs already, and waits until it has said what is written. The proxies
// listen at one address: one ends before the next begins.
func (r *reader) start(c command) {
	r.t.Helper()
	proxy := strings.Contains(c.text, "deploy")
	var p *served
	for i, old := range r.running {
		if old.text == c.text {
			p = old
		} else if proxy && strings.Contains(old.text, "deploy") {
			old.stop(r.t)
			r.running = slices.Delete(r.running, i, i+1)
			break
		}
	}
	if p == nil {
		p = &served{text: c.text, done: make(chan error, 1),
			cmd: r.bash("exec " + c.text)}
		p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.log
		if err := p.cmd.Start(); err != nil {
			r.t.Fatal(err)
		}
		r.running = append(r.running, p)
		go func() { p.done <- p.cmd.Wait() }()
		r.all.Cleanup(func() {
			p.cmd.Process.Kill()
			if r.all.Failed() {
				r.all.Logf("$ %s\n%s%s", p.text, &p.out, &p.log)
			}
		})
	}
	want, last := r.plain(c.output), "" // a node listens when it says what to try
	if strings.HasPrefix(c.text, "go run") {
		last = "Try:"
	}
	for end := time.Now().Add(patience); !strings.HasPrefix(r.plain(p.out.String()), want) || !strings.Contains(p.out.String(), last); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("$ %s\ngot:\n%s\nwant:\n%s", c.text, r.plain(p.out.String()), want)
		}
	}
	if c.text == "go run ./cmd/openclaw-edge" { // the line to try works, also for a key that the page does not speak of
		try := regexp.MustCompile(`curl -i -X POST http\S+/alice`).FindString(r.plain(p.out.String()))
		out, err := r.bash(strings.Replace(try, "/alice", "/whoever", 1)).Output()
		if err != nil || !strings.Contains(string(out), `"allowed":true`) {
			r.t.Errorf("%s: %v\n%s", try, err, out)
		}
	}
}

// stop is Ctrl-C in its terminal. A node says that it ended well; HAProxy does not.
func (p *served) stop(t *testing.T) {
	t.Helper()
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := <-p.done; err != nil && strings.Contains(p.text, "openclaw-edge") && !strings.Contains(p.text, "deploy") {
		t.Errorf("$ %s\n%v", p.text, err)
	}
}

// files writes what the reader has: the configs of the page, each named in its first line, and the
// shipped ones.
func (r *reader) files(text string) {
	r.t.Helper()
	write := func(name, text string) {
		path := filepath.Join(r.dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.WriteFile(path, []byte(r.moved(text)), 0o600)); err != nil {
			r.t.Fatal(err)
		}
	}
	for _, config := range blocks(text, "yaml") {
		if m := regexp.MustCompile(`^# ([\w-]+\.yaml)\n`).FindStringSubmatch(config); m != nil {
			write(m[1], config)
		}
	}
	for _, name := range []string{"Caddyfile", "haproxy.cfg", "openclaw.lua", "openclaw-edge.service"} {
		write(filepath.Join("cmd/openclaw-edge/deploy", name), deployed(r.t, name))
	}
}

// metrics looks whether a live node of three exports what the documents name. alerts/ looks after its own.
func (r *reader) metrics(t *testing.T) {
	t.Helper()
	var exported []string
	for _, port := range []string{"9100", "9109"} { // the second node has a Redis port
		resp, err := http.Get("http://127.0.0.1:" + r.ports[port] + "/metrics")
		if err != nil {
			t.Fatal(err)
		}
		for _, m := range regexp.MustCompile(`(?m)^(?:# TYPE )?(openclaw_\w+?)[{ ]`).FindAllStringSubmatch(read(t, resp).body, -1) {
			exported = append(exported, m[1])
		}
	}
	var named []string
	for _, name := range played {
		for _, m := range regexp.MustCompile(`[^$\w](openclaw_\w+)`).FindAllStringSubmatch(documents(t)[name], -1) { // $openclaw_… is nginx'
			named = append(named, m[1])
		}
	}
	for _, name := range named {
		if !slices.Contains(exported, name) && !strings.HasPrefix(name, "openclaw_tls_") { // these only with TLS, where they are looked at
			t.Errorf("%s is not exported", name)
		}
	}
}
