//go:build mutations

package model_test

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// The model test must notice the loss of any step. A build takes longer than most runs, so the
// mutations within functions share one binary, and an environment variable selects among them.
func TestModelDetectsMutations(t *testing.T) {
	sources, switched := withSwitches(t)
	shared := buildWith(t, sources)
	if !t.Run("none", func(t *testing.T) {
		if out, err := playUntilFailure(t, shared, ""); err != nil {
			t.Fatalf("the histories fail without a mutation: %v\n%s", err, out)
		}
	}) {
		return
	}
	var run, caught int
	for _, m := range mutations {
		t.Run(m.step, func(t *testing.T) {
			run++
			binary := shared
			if !switched[m] {
				source, err := m.apply()
				noError(t, err)
				binary = buildWith(t, map[string]string{m.file: source})
			}
			out, _ := playUntilFailure(t, binary, m.step)
			_, report, found := strings.Cut(out, differsFromModel)
			if !found {
				t.Fatalf("the model test found no difference:\n%s", out)
			}
			caught++
			seed, _, _ := strings.Cut(report, "\n")
			t.Log("caught" + seed)
		})
	}
	t.Logf("caught %d of %d mutations", caught, run)
}

// playUntilFailure runs a build of the model test with a mutation, and stops it at the first
// history that fails.
func playUntilFailure(t *testing.T, binary, step string) (string, error) {
	histories := "Nodes"
	switch {
	case step == "":
		histories = "(Bans|Chains|Nodes|SlidingWindows)"
	case strings.HasPrefix(step, "ban: "):
		histories = "Bans"
	case strings.Contains(step, "chain"):
		histories = "Chains"
	case strings.Contains(step, "sliding"):
		histories = "SlidingWindows"
	}
	cmd := exec.CommandContext(t.Context(), binary, "-test.failfast", "-test.timeout=10m", "-test.run=^Test"+histories+"MatchModel$/nodes=1")
	cmd.Env = append(os.Environ(), "MODEL_MUTATION="+step, "OPENCLAW_LONG=", "OPENCLAW_SEED=", "OPENCLAW_MODEL_SEEDS=100", "OPENCLAW_MODEL_SHRINK=0")
	out, err := cmd.CombinedOutput()
	return string(out), err
}

// withSwitches returns source files in which each mutated function begins with a branch to its
// mutated body, and the mutations that they contain.
func withSwitches(t *testing.T) (sources map[string]string, switched map[mutation]bool) {
	sources, switched = map[string]string{}, map[mutation]bool{}
	for _, m := range mutations {
		if sources[m.file] != "" {
			continue
		}
		text, err := os.ReadFile(filepath.Join(nodeDir, m.file))
		noError(t, err)
		file, err := parser.ParseFile(token.NewFileSet(), m.file, text, 0)
		noError(t, err)
		source := string(text)
		textOf := func(n ast.Node) string { return string(text[n.Pos()-file.FileStart : n.End()-file.FileStart]) }
		for _, decl := range slices.Backward(file.Decls) { // backwards, so that insertions do not shift the offsets of the remaining functions
			f, ok := decl.(*ast.FuncDecl)
			for _, o := range mutations {
				if !ok || o.file != m.file || !strings.Contains(textOf(f.Body), o.from) {
					continue
				}
				body, at := strings.Replace(textOf(f.Body), o.from, o.to, 1), f.Body.Lbrace-file.FileStart+1
				call := "func() " + body + "(); return"
				if f.Type.Results != nil {
					call = "return func() " + textOf(f.Type.Results) + body + "()"
				}
				source, switched[o] = fmt.Sprintf("%s if activeMutation == %q { %s };%s", source[:at], o.step, call, source[at:]), true
			}
		}
		sources[m.file] = source
		sources[filepath.Join(filepath.Dir(m.file), "active_mutation.go")] = "package " + file.Name.Name + `; import "os"; var activeMutation = os.Getenv("MODEL_MUTATION")`
	}
	return sources, switched
}

// buildWith builds the model test with some files replaced or added, and returns the binary.
func buildWith(t *testing.T, sources map[string]string) string {
	dir, replace := t.TempDir(), map[string]string{}
	for i, file := range slices.Sorted(maps.Keys(sources)) {
		path, err := filepath.Abs(filepath.Join(nodeDir, file))
		noError(t, err)
		replace[path] = filepath.Join(dir, fmt.Sprint(i, ".go"))
		noError(t, os.WriteFile(replace[path], []byte(sources[file]), 0o600))
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	noError(t, err)
	overlay, binary := filepath.Join(dir, "overlay.json"), filepath.Join(dir, "model.test")
	noError(t, os.WriteFile(overlay, text, 0o600))
	if out, err := exec.CommandContext(t.Context(), "go", "test", "-c", "-overlay="+overlay, "-vet=off", "-ldflags=-s -w", "-o", binary, ".").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return binary
}

func noError(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
