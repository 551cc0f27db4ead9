package main

import (
	"errors"
	"fmt"
	"net"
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
	"github.com/openclaw/edge/testnet/tier"
	"github.com/openclaw/edge/testnet/wallclock"
)

// Every command in a console block prints what is written below it. Each page runs by itself, in an empty directory.
func TestCommandsOfTheDocumentsWork(t *testing.T) {
	for _, tool := range []string{"bash", "curl", "grep", "sort", "uniq", "caddy", "haproxy", "openssl", "systemd-analyze"} {
		tier.Tool(t, tool)
	}
	for name, text := range documents(t) {
		if len(blocks(text, "console")) == 0 {
			continue
		}
		t.Run(strings.ReplaceAll(strings.TrimPrefix(name, manual), "/", "-"), func(t *testing.T) {
			wallclock.AvoidResets(t, text)
			r := newReader(t, text)
			r.play(text)
			for _, p := range r.running {
				p.stop(t)
			}
		})
	}
}

// play types the commands of one document.
func (r *reader) play(text string) {
	r.files(text)
	r.programs(text)
	for _, block := range blocks(text, "console") {
		for _, c := range commands(block) {
			if port, ok := applications[c.text]; ok {
				r.serve(c.text, port)
			} else if flags, ok := strings.CutPrefix(c.text, "go run ./cmd/openclaw-testnet "); ok {
				r.startTestnet(flags)
			} else if staying.MatchString(c.text) {
				r.start(c)
			} else {
				r.run(c)
			}
		}
	}
}

// staying are programs that run until somebody ends them.
var staying = regexp.MustCompile(`^((\w+=\S+ )*(go run ./cmd/)?openclaw-edge( --.*)?$|caddy\b|haproxy\b)`)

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
	t       *testing.T
	dir     string
	env     []string
	ports   map[string]string // as written: as used
	running []*served

	patience time.Duration // how long a command may take to show what is written
}

func newReader(t *testing.T, text string) *reader {
	r := &reader{t: t, dir: t.TempDir(), ports: map[string]string{}, patience: patience}
	self, err := os.Executable()
	err = errors.Join(err, os.Symlink(self, filepath.Join(r.dir, "openclaw-edge"))) // TestMain knows the name
	if err != nil {
		t.Fatal(err)
	}
	written := deployed(t, "haproxy.cfg") + text + " 127.0.0.1:8080 127.0.0.1:7946 127.0.0.1:9100"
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

var portWritten = regexp.MustCompile(`(?:127\.0\.0\.1:|--metrics-port=|app\.listen\()(\d+)`)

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
	cmd := exec.CommandContext(r.t.Context(), "bash", "-c", text)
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
	{regexp.MustCompile(`\d+s ago +`), "Ns ago "},
	{regexp.MustCompile(`\d\d:\d\d:\d\d( +\d\d:\d\d:\d\d| UTC \(\w+ ago\))`), "THEN"}, // of denials
	{regexp.MustCompile(`[\d-]{10} [\d:]{8} \(in \w+\)`), "THEN"},                     // of bans
	{regexp.MustCompile(`(?m)^ *(\d+ \d{3})$`), "$1"},                                 // of uniq -c
	{regexp.MustCompile(`(?m) +$`), ""},                                               // of a table's empty last column
}

const patience = 30 * time.Second

// run runs a command. What only looks is looked at again until it shows what is written: news needs
// a round, a drill half a second. A look through a proxy takes a token, which the pause refills.
func (r *reader) run(c command) {
	r.t.Helper()
	want := r.plain(c.output)
	for end := time.Now().Add(r.patience); ; time.Sleep(200 * time.Millisecond) {
		out, err := r.bash(c.text).Output()
		got := r.plain(string(out))
		if err == nil && (got == want || sameBurst(got, want)) {
			return
		}
		if strings.Contains(c.text, "-X POST") || time.Now().After(end) {
			r.t.Fatalf("$ %s\n%v\ngot:\n%s\nwant:\n%s", c.text, err, got, want)
		}
	}
}

// sameBurst compares the counts of allowed and denied requests, as uniq -c prints them. A bucket refills while the burst lasts, so up to half
// of the denied requests may be allowed, too.
func sameBurst(got, want string) bool {
	const format = "%d 200\n%d 429"
	var allowed, denied, wantAllowed, wantDenied int
	_, err := fmt.Sscanf(got, format, &allowed, &denied)
	_, wantErr := fmt.Sscanf(want, format, &wantAllowed, &wantDenied)
	return err == nil && wantErr == nil && allowed+denied == wantAllowed+wantDenied && allowed >= wantAllowed && 2*denied >= wantDenied
}

func TestBurstsAreComparedByTheirCounts(t *testing.T) {
	for got, same := range map[string]bool{"103 200\n97 429": true, "199 200\n1 429": false, "99 200\n101 429": false, "100 200\n99 429": false} {
		if sameBurst(got, "100 200\n100 429") != same {
			t.Errorf("%q: want %v", got, same)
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

// start starts a program, unless it runs already, and waits until it has said what is written. It replaces a
// program that listens on the same address.
func (r *reader) start(c command) {
	r.t.Helper()
	var p *served
	for i, old := range r.running {
		if old.text == c.text {
			p = old
		} else if listener(old.text) == listener(c.text) {
			old.stop(r.t)
			r.running = slices.Delete(r.running, i, i+1)
			break
		}
	}
	if p == nil {
		p = &served{text: c.text, done: make(chan error, 1),
			cmd: r.bash("exec env " + c.text)}
		p.cmd.Stdout, p.cmd.Stderr = &p.out, &p.log
		if err := p.cmd.Start(); err != nil {
			r.t.Fatal(err)
		}
		r.running = append(r.running, p)
		go func() { p.done <- p.cmd.Wait() }()
		r.t.Cleanup(func() {
			p.cmd.Process.Kill()
			if r.t.Failed() {
				r.t.Logf("$ %s\n%s%s", p.text, &p.out, &p.log)
			}
		})
	}
	want, last := r.plain(c.output), "" // a node listens when it says what to try
	if listener(c.text) != "proxy" {
		last = "Try:"
	}
	for end := time.Now().Add(patience); !strings.HasPrefix(r.plain(p.out.String()), want) || !strings.Contains(p.out.String(), last); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(end) {
			r.t.Fatalf("$ %s\ngot:\n%s\nwant:\n%s", c.text, r.plain(p.out.String()), want)
		}
	}
	if c.text == "openclaw-edge" { // the line to try works, also for a key that the page does not speak of
		try := regexp.MustCompile(`curl -i -X POST http\S+/alice`).FindString(r.plain(p.out.String()))
		out, err := r.bash(strings.Replace(try, "/alice", "/whoever", 1)).Output()
		if err != nil || !strings.Contains(string(out), `"allowed":true`) {
			r.t.Errorf("%s: %v\n%s", try, err, out)
		}
	}
}

// listener names the address that a command listens on. All proxies use the same one.
func listener(command string) string {
	if strings.HasPrefix(command, "caddy") || strings.HasPrefix(command, "haproxy") {
		return "proxy"
	}
	return regexp.MustCompile(`--http[= ]\S+`).FindString(command)
}

// stop is Ctrl-C in its terminal. A node says that it ended well; HAProxy does not.
func (p *served) stop(t *testing.T) {
	t.Helper()
	if err := p.cmd.Process.Signal(os.Interrupt); err != nil {
		t.Error(err)
	}
	if err := <-p.done; err != nil && listener(p.text) != "proxy" {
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
		if m := regexp.MustCompile(`^# ([\w/-]+\.yaml)\n`).FindStringSubmatch(config); m != nil {
			write(m[1], config)
		}
	}
	for _, name := range []string{"Caddyfile", "haproxy.cfg", "openclaw.lua", "openclaw-edge.service", "example/edge.yaml"} {
		write(filepath.Join("cmd/openclaw-edge/deploy", name), deployed(r.t, name))
	}
}

// deployed returns a file of the deploy directory.
func deployed(t *testing.T, name string) string {
	t.Helper()
	text, err := os.ReadFile(filepath.Join("deploy", name))
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
