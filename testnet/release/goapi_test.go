package release_test

import (
	"encoding/json"
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// goPrelude declares the variables that the statements in go.txt use.
const goPrelude = `package surface

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net/http"
	"net/netip"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/middleware"
)

var (
	_, _, _, _, _, _ = tls.Dial, slog.New, netip.ParseAddr, time.Now, prometheus.Register, api.Problem{}

	ctx context.Context
	w   http.ResponseWriter
	r   *http.Request
	h   http.Handler
	m   middleware.Config
	s   string
	ok  bool
	err error

	c, _      = client.New(client.Config{})
	cfg, _, _ = config.Read("")
	n, _      = node.New(cfg)
)
`

// Go programs that follow the last release's manual still compile. A line of go.txt is either
// "package PATH", or a name that the manual shows and a statement that uses it as the manual does.
// So types may move, and get more fields and methods.
func TestGoProgramsStillCompile(t *testing.T) {
	if testing.Short() {
		t.Skip("runs the compiler; run without -short")
	}
	promises := readList(t, "go")
	program := goPrelude
	for i, promise := range promises {
		if _, statement, ok := strings.Cut(promise.head, ": "); ok {
			program += fmt.Sprintf("//line go.txt:%d\nfunc _() { %s }\n", i+1, statement)
		}
	}
	problems, err := compile(t, program)
	if err != nil && !regexp.MustCompile(`go\.txt:\d+`).MatchString(problems) {
		t.Fatalf("no program compiles: %v\n%s", err, problems)
	}
	for i, promise := range promises {
		if dir, ok := strings.CutPrefix(promise.head, "package "); ok {
			if files, _ := filepath.Glob("../../" + dir + "/*.go"); len(files) == 0 {
				requireAnnounced(t, promise.head, filepath.Base(dir))
			}
		} else if strings.Contains(problems, fmt.Sprintf("go.txt:%d:", i+1)) {
			requireAnnounced(t, promise.head, nameIn(promise.head))
		}
	}
}

// compile builds a file as a package of this module, and returns all the compiler's messages.
func compile(t *testing.T, source string) (string, error) {
	root, err := filepath.Abs("../..")
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	file := filepath.Join(dir, "surface.go")
	writeFile(t, file, source)
	overlay, err := json.Marshal(map[string]any{"Replace": map[string]string{filepath.Join(root, "cmd/surface/surface.go"): file}})
	if err != nil {
		t.Fatal(err)
	}
	writeFile(t, filepath.Join(dir, "overlay.json"), string(overlay))
	build := exec.CommandContext(t.Context(), "go", "build", "-gcflags=-e", "-overlay", filepath.Join(dir, "overlay.json"), "./cmd/surface")
	build.Dir = root
	out, err := build.CombinedOutput()
	return string(out), err
}
