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

// A program that imports node/client gets the sums of all modules that this takes, its tests included, and has to have our Go.
func TestTheClientBringsNoModulesOfTheNode(t *testing.T) {
	list := func(args ...string) []string {
		out, err := exec.CommandContext(t.Context(), "go", append([]string{"list", "-deps"}, args...)...).Output()
		if err != nil {
			t.Fatal(err)
		}
		return strings.Fields(string(out))
	}
	ours := list("-f", "{{if and .Module .Module.Main}}{{.ImportPath}}{{end}}", module+"node/client", module+"node/middleware")
	modules := list(append([]string{"-test", "-f", "{{with .Module}}{{.Path}}{{end}}"}, ours...)...)
	slices.Sort(modules)
	if got := strings.Join(slices.Compact(modules), " "); got != "github.com/openclaw/edge github.com/sony/gobreaker/v2" {
		t.Errorf("node/client, its imports and their tests need %s", got)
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
		decides := strings.HasPrefix(name, "node/internal/strict/founding/") || strings.HasPrefix(name, "node/internal/reserve/estimate/")
		if !strings.HasPrefix(name, "crdt/") && !decides && !protocol || strings.HasSuffix(name, "_test.go") {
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
