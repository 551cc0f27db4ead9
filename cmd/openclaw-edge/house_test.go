package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const (
	root   = "../.."
	module = "github.com/openclaw/edge/"
)

// layers is what each package may import of this module. Packages that are not listed go by the line of the directory
// above them. crdt, gossip and persist do not know each other, but for crdt/wire and persist/datafile.
var layers = map[string][]string{
	"crdt":    {"crdt/..."},
	"gossip":  {"gossip/protocol", "persist/datafile"},
	"persist": {"persist/...", "crdt/wire"},

	"gossip/protocol": {},

	"node/api":       {"node/internal/key", "node/internal/forwarded", "node/internal/param"},
	"node/config":    {"node/internal/key", "crdt/...", "gossip", "persist/...", "node/api", "node/internal/mistake", "node/internal/ratetext", "node/internal/jwks"},
	"node/access":    {"node/api", "node/config"},
	"node/refill":    {"crdt/...", "gossip"},
	"node/agreement": {"crdt/...", "gossip", "node/api", "node/config", "node/internal/mistake"},
	"node/timeofday": {"gossip", "node/refill"},
	"node/items":     {"node/internal/bitset"},
	"node/plan":      {"node/internal/key", "crdt/...", "node/api", "node/internal/bitset", "node/internal/dropped", "node/internal/ledger", "node/internal/plancsv", "node/items"},
	"node/limit":     {"node/internal/key", "crdt/...", "node/api", "node/internal/ledger", "node/plan", "node/refill", "node/timeofday", "node/internal/match"},
	"node/hotkeys":   {"crdt", "node/limit"},
	"node/refusal":   {"crdt", "node/limit"},
	"node/limiter":   {"node/internal/denials", "node/internal/private", "node/internal/startup", "node/internal/store", "node/internal/key", "crdt/...", "gossip", "node/agreement", "node/api", "node/hotkeys", "node/internal/dropped", "node/internal/ledger", "node/limit", "node/plan", "node/refill", "node/refusal", "node/timeofday"},
	"node/reserve":   {"node/internal/counter", "node/internal/private", "node/internal/store", "crdt/...", "gossip", "node/api", "node/internal/dropped", "node/limit", "node/limiter", "node/refill"},
	"node/rating":    {"node/internal/key", "crdt/...", "node/api", "node/internal/decision", "node/internal/dropped", "node/internal/private", "node/items", "node/limiter", "node/refill"},
	"node/replica":   {"crdt/...", "gossip", "persist/...", "node/refill", "node/replica"},
	"node/page":      {},
	"node/caller":    {"node/internal/key", "crdt", "node/api", "node/config", "node/limit", "node/internal/match", "node/internal/forwarded", "node/internal/token"},
	"node/httpapi":   {"crdt/...", "node/internal/...", "node/access", "node/api", "node/caller", "node/config", "node/hotkeys", "node/limit", "node/limiter", "node/listen", "node/page", "node/plan", "node/rating", "node/reserve"},
	"node/envoy":     {"crdt/...", "node/internal/...", "node/access", "node/api", "node/config", "node/limit", "node/limiter", "node/reserve"},
	"node/replay":    {"node/config", "node/internal/replay"},
	"node/observe":   {"node/internal/observe"},
	"node/lane":      {},
	"node/listen":    {},
	"node/redis":     {"crdt/...", "node/internal/...", "node/access", "node/api", "node/httpapi", "node/limit", "node/limiter", "node/reserve"},
	"node/client":    {"node/api", "node/middleware", "node/internal/forwarded", "node/internal/guarded"},
	"node": {"crdt/...", "node/limit", "node/internal/...", "gossip", "persist/...", "node/access", "node/api", "node/config", "node/envoy", "node/httpapi", "node/lane", "node/limiter", "node/listen", "node/middleware", "node/plan", "node/rating",
		"node/redis", "node/refill", "node/replica", "node/reserve", "node/caller", "node/agreement"},

	"node/middleware": {"node/api", "node/internal/forwarded", "node/internal/guarded"},

	"node/internal/decision":     {"node/internal/audit", "node/internal/denials", "node/internal/key", "crdt", "node/api", "node/limit", "node/limiter", "node/reserve", "node/internal/match", "node/internal/private", "node/internal/ratetext", "node/internal/startup"},
	"node/internal/store":        {"node/internal/counter", "crdt", "gossip", "node/agreement", "node/internal/dropped", "node/internal/ledger", "node/limit", "node/plan", "node/refill", "node/refusal"},
	"node/internal/accountlog":   {"crdt", "gossip", "node/api", "node/internal/account", "node/internal/durable", "node/internal/ledger", "node/internal/strict/...", "node/plan"},
	"node/internal/view":         {"crdt", "node/internal/key", "node/internal/match", "node/api", "node/hotkeys", "node/internal/decision", "node/limiter"},
	"node/internal/headers":      {"crdt", "node/api", "node/internal/decision", "node/limit", "node/limiter"},
	"node/internal/ledger":       {"crdt/..."},
	"node/internal/account":      {"node/internal/counter", "node/internal/key", "crdt", "gossip", "node/api", "node/internal/durable", "node/internal/ledger", "node/internal/private", "node/limit", "node/limiter", "node/plan", "node/reserve"},
	"node/internal/strict":       {"crdt/...", "gossip", "node/api", "node/internal/account", "node/internal/durable", "node/internal/strict/...", "node/internal/private", "node/internal/raftlog/...", "node/internal/stream", "node/plan", "node/limit", "node/limiter", "node/refill", "node/reserve", "persist/datafile"},
	"node/internal/private":      {"crdt/...", "node/internal/denials", "node/internal/startup", "node/internal/store"},
	"node/internal/startup":      {},
	"node/internal/denials":      {"gossip", "node/api", "node/internal/key", "node/internal/match", "node/limit"},
	"node/internal/raftlog":      {"crdt/...", "node/internal/numbered", "persist/datafile"},
	"node/internal/numbered":     {"persist/datafile"},
	"node/internal/testhook":     {},
	"node/internal/audit":        {},
	"node/internal/bitset":       {},
	"node/internal/dropped":      {},
	"node/internal/durable":      {"crdt/...", "gossip", "node/api", "node/internal/dropped", "node/internal/numbered", "node/refill", "node/replica", "persist/datafile"},
	"node/internal/counter":      {"crdt"},
	"node/internal/history":      {"node/internal/counter", "crdt", "node/config", "persist/datafile"},
	"node/internal/backup":       {"crdt"},
	"node/internal/key":          {},
	"node/internal/guarded":      {},
	"node/internal/forwarded":    {"node/internal/key"},
	"node/internal/plancsv":      {"crdt", "node/api"},
	"node/internal/match":        {"crdt", "node/api", "node/internal/key", "node/internal/param"},
	"node/internal/ratetext":     {"crdt"},
	"node/internal/mistake":      {"crdt"},
	"node/internal/param":        {},
	"node/internal/jwks":         {},
	"node/internal/observed":     {},
	"node/internal/observe":      {"crdt", "node/api", "node/internal/accesslog", "node/internal/forwarded", "node/internal/observed", "node/internal/param"},
	"node/internal/token":        {"crdt", "node/api", "node/config", "node/internal/jwks", "node/internal/key", "persist/datafile"},
	"node/internal/inbound":      {"node/internal/token", "node/internal/forwarded", "node/internal/key", "node/internal/match", "node/api", "node/caller", "node/internal/decision", "node/limit"},
	"node/internal/accesslog":    {"node/internal/forwarded", "node/internal/key"},
	"node/internal/replay":       {"crdt", "gossip", "node/api", "node/caller", "node/config", "node/internal/accesslog", "node/internal/decision", "node/internal/forwarded", "node/internal/inbound", "node/internal/key", "node/internal/match", "node/internal/private", "node/internal/store", "node/limiter", "node/refill"},
	"node/internal/stream":       {"gossip"},
	"node/internal/webhook":      {"crdt", "gossip", "node/config", "node/limit", "node/limiter", "node/plan", "node/refill", "node/reserve"},
	"node/internal/waiting":      {"crdt", "gossip", "node/api", "node/internal/decision", "node/internal/waiting/fair", "node/limiter", "node/refill", "node/reserve"},
	"node/internal/waiting/fair": {},
	"node/internal/model":        {},
	"node/internal/tests":        {"crdt/...", "gossip", "persist/...", "node/...", "testnet/..."},

	"testnet": {"crdt/...", "gossip", "persist/...", "node/...", "testnet/...", "alerts/..."},
	"alerts":  {"node/..."},
	"cmd":     {"node/...", "testnet/...", "alerts/...", "cmd/...", "internal/...", "persist/datafile"},

	"cmd/openclaw-edge/internal/impact":    {"crdt", "node/config"},
	"cmd/openclaw-edge/internal/envoyconv": {"crdt", "node/api", "node/config"},
}

// Imports point down only. A test may look at its own package from outside, and use testnet
// to build its world.
func TestImportsPointDown(t *testing.T) {
	files := sources(t)
	if len(files) < 100 {
		t.Fatalf("only %d source files found", len(files))
	}
	for name, file := range files {
		layer := path.Dir(name)
		for layers[layer] == nil && layer != "." {
			layer = path.Dir(layer)
		}
		if layer == "." {
			t.Errorf("%s: nobody says what this package may import", name)
			continue
		}
		allowed := slices.Clone(layers[layer])
		if strings.HasSuffix(name, "_test.go") {
			allowed = append(allowed, path.Dir(name), "testnet/...")
			if strings.HasPrefix(layer, "node") {
				allowed = append(allowed, "crdt/...", "gossip", "node/...")
			}
		}
		for _, spec := range file.Imports {
			to, ours := strings.CutPrefix(importPath(spec), module)
			if ours && !slices.ContainsFunc(allowed, func(pattern string) bool { return matches(pattern, to) }) {
				t.Errorf("%s imports %s", name, to)
			}
		}
	}
}

// matches tells whether a pattern names a package: a/... is a and all below it.
func matches(pattern, pkg string) bool {
	top, all := strings.CutSuffix(pattern, "/...")
	return pkg == top || all && strings.HasPrefix(pkg, top+"/")
}

// A program that imports node/client gets the sums of all modules that this takes, its tests included, and has to have our Go.
func TestTheClientBringsNoModulesOfTheNode(t *testing.T) {
	out, err := exec.CommandContext(t.Context(), "go", "list", "-test", "-deps", "-f", "{{with .Module}}{{.Path}}{{end}}", module+"node/client", module+"node/api", module+"node/middleware").Output()
	if err != nil {
		t.Fatal(err)
	}
	modules := strings.Fields(string(out))
	slices.Sort(modules)
	if got := strings.Join(slices.Compact(modules), " "); got != "github.com/openclaw/edge github.com/sony/gobreaker/v2" {
		t.Errorf("node/client, node/api and their tests need %s", got)
	}
	text, err := os.ReadFile(filepath.Join(root, "go.mod"))
	if err != nil {
		t.Fatal(err)
	}
	if !regexp.MustCompile(`(?m)^go 1\.\d+\.0$`).Match(text) {
		t.Error("go.mod asks for a patch release of Go: write that into the line toolchain, which holds for this repository alone")
	}
}

// crdt, gossip/protocol and the founding of logs are values alone: no I/O, no clock, no goroutine, no lock. The protocol returns log records, and has a random generator of its own.
func TestTheCoreIsPure(t *testing.T) {
	impure := []string{"os", "io", "io/fs", "net", "net/http", "sync", "sync/atomic", "context", "log", "log/slog", "math/rand", "math/rand/v2", "crypto/rand", "runtime"}
	for name, file := range sources(t) {
		protocol := strings.HasPrefix(name, "gossip/protocol/")
		if !strings.HasPrefix(name, "crdt/") && !strings.HasPrefix(name, "node/internal/strict/founding/") && !protocol || strings.HasSuffix(name, "_test.go") {
			continue
		}
		for _, spec := range file.Imports {
			if slices.Contains(impure, importPath(spec)) && !(protocol && slices.Contains([]string{"log/slog", "math/rand/v2"}, importPath(spec))) {
				t.Errorf("%s imports %s", name, spec.Path.Value)
			}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.GoStmt:
				t.Errorf("%s starts a goroutine", name)
			case *ast.SelectorExpr:
				if pkg, ok := n.X.(*ast.Ident); ok && pkg.Name == "time" && slices.Contains([]string{"Now", "Since", "Until", "Sleep", "After", "AfterFunc", "NewTimer", "NewTicker", "Tick"}, n.Sel.Name) {
					t.Errorf("%s reads the clock: time.%s", name, n.Sel.Name)
				}
			}
			return true
		})
	}
}

// The top level holds what the design names, dot-files, and what git ignores.
func TestTheTopLevelIsSmall(t *testing.T) {
	allowed := []string{"node", "crdt", "gossip", "persist", "cmd", "testnet", "alerts", "go.mod", "go.sum", "README.md", "LICENSE"}
	raw, err := os.ReadFile(filepath.Join(root, ".gitignore"))
	if err != nil {
		t.Fatal(err)
	}
	ignored := strings.Fields(string(raw))
	entries, err := os.ReadDir(root)
	if err != nil {
		t.Fatal(err)
	}
	for _, e := range entries {
		name := e.Name()
		of := func(pattern string) bool {
			ok, err := path.Match(strings.TrimSuffix(pattern, "/"), name)
			return ok && err == nil
		}
		if !strings.HasPrefix(name, ".") && !slices.Contains(allowed, name) && !slices.ContainsFunc(ignored, of) {
			t.Errorf("%s does not belong at the top level", name)
		}
	}
}

// Every package says what it is, once, on one screen.
func TestEveryPackageSaysWhatItIs(t *testing.T) {
	const screen = 60 // lines
	said := map[string]int{}
	for name, file := range sources(t) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		dir := path.Dir(name)
		said[dir] += 0
		if file.Doc == nil {
			continue
		}
		said[dir]++
		if lines := strings.Count(file.Doc.Text(), "\n"); lines > screen {
			t.Errorf("%s: a package comment of %d lines, more than a screen", name, lines)
		}
	}
	for dir, times := range said {
		if times != 1 {
			t.Errorf("%s: %d package comments, want 1", dir, times)
		}
	}
}

func importPath(spec *ast.ImportSpec) string {
	p, _ := strconv.Unquote(spec.Path.Value) // a string literal, or it had not parsed
	return p
}

// sources parses every Go file of the repository, by its path from the root.
func sources(t *testing.T) map[string]*ast.File {
	t.Helper()
	files, err := parseSources()
	if err != nil {
		t.Fatal(err)
	}
	return files
}

var parseSources = sync.OnceValues(func() (map[string]*ast.File, error) {
	files := map[string]*ast.File{}
	err := filepath.WalkDir(root, func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel := filepath.ToSlash(strings.TrimPrefix(name, root+string(filepath.Separator)))
		if d.IsDir() && name != root && (strings.HasPrefix(d.Name(), ".") || d.Name() == "testdata" || d.Name() == "node_modules") {
			return fs.SkipDir
		}
		if d.IsDir() || !strings.HasSuffix(name, ".go") {
			return nil
		}
		files[rel], err = parser.ParseFile(token.NewFileSet(), name, nil, parser.ParseComments|parser.SkipObjectResolution)
		return err
	})
	return files, err
})
