package clients

import (
	"bufio"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
)

// drivers has the command of each driver, which runs in node/client.
var drivers = map[string][]string{
	"js": {"node", "js/test/driver.mjs"},

	"python-sync":  {python, "python/tests/driver.py", "sync"},
	"python-async": {python, "python/tests/driver.py", "async"},
}

// python is the interpreter that has Debian's packages. If it cannot run the client, it is empty,
// and its drivers are skipped.
var python = func() string {
	if exec.Command("/usr/bin/python3", "-c", "import aiohttp; from typing import Self").Run() != nil {
		return ""
	}
	return "/usr/bin/python3"
}()

const clientDir = "../../../node/client"

// object is a line of the driver protocol.
type object = map[string]any

// driver is a running driver, and the proxies that its client calls.
type driver struct {
	in, out *os.File
	replies *bufio.Reader
	stderr  program.Output
	child   *program.Child
	pid     int
	proxies []*proxy

	// For the proxies of the next connect.
	rewords    bool
	distances  [3]time.Duration
	clockAhead time.Duration
}

func startDriver(t *testing.T, command []string, nodes []*process.Node) *driver {
	d := new(driver)
	stdin, in, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer stdin.Close()
	out, stdout, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer stdout.Close()
	d.in, d.out, d.replies = in, out, bufio.NewReader(out)
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stdin, cmd.Stdout, cmd.Stderr = clientDir, stdin, stdout, &d.stderr
	cmd.Env = append(os.Environ(), "OPENCLAW_API_TOKEN="+token+", the-next-token-of-the-tests", "PYTHONDONTWRITEBYTECODE=1")
	if d.child, err = program.Run(cmd); err != nil {
		t.Fatal(err)
	}
	d.pid = cmd.Process.Pid
	for _, n := range nodes {
		d.proxies = append(d.proxies, &proxy{addr: process.FreeAddr(t), node: n.HTTP})
	}
	return d
}

func (d *driver) stop(t *testing.T) {
	d.child.Kill()
	d.in.Close()
	d.out.Close()
	for _, p := range d.proxies {
		p.inject(t, refuse)
	}
}

// connect replaces the proxies and makes the driver create a client. The parameter options
// overrides the default fields of the driver's "new" operation.
func (d *driver) connect(t *testing.T, options object) {
	line := object{"op": "new", "timeout_ms": 20_000, "on_failure": "open"}
	var urls []string
	for i, p := range d.proxies {
		p.inject(t, refuse)
		p = &proxy{addr: process.FreeAddr(t), node: p.node, rewords: d.rewords, distance: d.distances[i%3], clockAhead: d.clockAhead, seen: map[string]int{}} // the last client may still retry in the background
		d.proxies[i] = p
		p.inject(t, "")
		urls = append(urls, "http://"+p.addr)
	}
	for name, value := range options {
		line[name] = value
	}
	if n, ok := options["nodes"].(float64); ok {
		urls = urls[:int(n)]
	}
	line["nodes"] = urls
	d.send(t, line)
	expect(t, "new", d.receive(t), nil)
}

func (d *driver) send(t *testing.T, line object) {
	if err := json.NewEncoder(d.in).Encode(line); err != nil {
		t.Fatalf("%v\n%s", err, &d.stderr)
	}
}

func (d *driver) receive(t *testing.T) (reply object) {
	d.out.SetReadDeadline(time.Now().Add(patience))
	line, err := d.replies.ReadBytes('\n')
	if err == nil {
		err = json.Unmarshal(line, &reply)
	}
	if err != nil {
		t.Fatalf("the driver replied %q: %v\n%s", line, err, &d.stderr)
	}
	return reply
}

// expect checks that the reply got matches every field of want, and has no error unless want has one.
func expect(t *testing.T, what string, got, want object) {
	t.Helper()
	if !matches(got, want) || !matches(got["error"], want["error"]) {
		t.Fatalf("%s: got %v, want %v", what, got, want)
	}
}

// matches compares JSON values. An object may have more fields than wanted, and [least, most] is a
// range.
func matches(got, want any) bool {
	switch want := want.(type) {
	case object:
		fields, _ := got.(object)
		for name := range want {
			if !matches(fields[name], want[name]) {
				return false
			}
		}
		return true
	case []any:
		n, _ := got.(float64)
		return want[0].(float64) <= n && n <= want[1].(float64)
	}
	return got == want || isZero(got) && isZero(want)
}

func isZero(v any) bool {
	text := fmt.Sprint(v)
	return v == nil || text == "" || text == "0" || text == "false"
}
