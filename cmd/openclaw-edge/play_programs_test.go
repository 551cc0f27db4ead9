package main

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// applications maps each command that starts a guide's web application to the port that the guide
// gives for it.
var applications = map[string]string{"node app.mjs": "3000", ".venv/bin/python -m uvicorn main:app": "8000"}

// programs writes the JavaScript and Python files of a page, each named in its first line, and
// provides the packages that they import. The pages install these with npm and pip, which need a
// network; the clients' own tests cover that installation.
func (r *reader) programs(text string) {
	r.t.Helper()
	typed := strings.Join(blocks(text, "console"), "")
	if strings.Contains(typed, "$ node ") {
		r.linkJavaScript()
	}
	if strings.Contains(typed, "$ .venv/bin/python ") {
		r.linkPython()
	}
	// A busy machine can exceed the clients' default timeout.
	patient := strings.NewReplacer("onFailure:", "timeout: 60_000, onFailure:", "on_failure=", "timeout=60, on_failure=")
	named := regexp.MustCompile(`^(?://|#) (\w+\.(?:mjs|py))\n`)
	for _, code := range slices.Concat(blocks(text, "js"), blocks(text, "python")) {
		if m := named.FindStringSubmatch(code); m != nil {
			if err := os.WriteFile(filepath.Join(r.dir, m[1]), []byte(patient.Replace(r.moved(code))), 0o600); err != nil {
				r.t.Fatal(err)
			}
		}
	}
}

func (r *reader) linkJavaScript() {
	client := r.inRepository("node/client/js")
	express := filepath.Join(client, "node_modules/express")
	if _, err := os.Stat(express); err != nil {
		tier.Missing(r.t, "no Express; run npm ci --ignore-scripts in node/client/js")
	}
	r.link("node_modules/openclaw-edge", client)
	r.link("node_modules/express", express)
}

func (r *reader) linkPython() {
	const python = "/usr/bin/python3"
	const check = "import importlib.util as u; assert all(map(u.find_spec, ['aiohttp', 'fastapi', 'uvicorn']))"
	if exec.CommandContext(r.t.Context(), python, "-c", check).Run() != nil {
		tier.Missing(r.t, "needs Debian's Python with aiohttp, FastAPI and Uvicorn")
	}
	r.link(".venv/bin/python", python)
	r.env = append(r.env, "PYTHONPATH="+r.inRepository("node/client/python/src"), "PYTHONDONTWRITEBYTECODE=1", "UVICORN_PORT="+r.ports["8000"])
}

func (r *reader) inRepository(name string) string {
	path, err := filepath.Abs(filepath.Join(root, name))
	if err != nil {
		r.t.Fatal(err)
	}
	return path
}

func (r *reader) link(name, target string) {
	path := filepath.Join(r.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), os.Symlink(target, path)); err != nil {
		r.t.Fatal(err)
	}
}

// serve runs a web application until all commands of the manual page have been run, and waits until
// it listens. It sends no request, which would consume a token.
func (r *reader) serve(text, port string) {
	r.t.Helper()
	var out program.Output
	cmd := r.bash("exec " + text)
	cmd.Stdout, cmd.Stderr = &out, &out
	if err := cmd.Start(); err != nil {
		r.t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_ = cmd.Wait() // the test's context kills it
	}()
	r.t.Cleanup(func() {
		<-ended
		if r.t.Failed() {
			r.t.Logf("$ %s\n%s", text, &out)
		}
	})
	for timeout := time.After(4 * patience); ; {
		if conn, err := net.Dial("tcp", "127.0.0.1:"+r.ports[port]); err == nil {
			_ = conn.Close()
			return
		}
		select {
		case <-ended:
			r.t.Fatalf("$ %s\nit has ended", text)
		case <-timeout:
			r.t.Fatalf("$ %s\nit does not listen on port %s", text, port)
		case <-time.After(50 * time.Millisecond):
		}
	}
}
