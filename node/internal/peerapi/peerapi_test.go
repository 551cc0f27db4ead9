package peerapi

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// constants returns the names that a file of this package gives to each number.
func constants(t *testing.T, path string) map[int][]string {
	t.Helper()
	file, err := parser.ParseFile(token.NewFileSet(), path, nil, 0)
	if err != nil {
		t.Fatal(err)
	}
	names := map[int][]string{}
	for node := range ast.Preorder(file) {
		if spec, ok := node.(*ast.ValueSpec); ok {
			number, err := strconv.Atoi(spec.Values[0].(*ast.BasicLit).Value)
			if err != nil {
				t.Fatal(err)
			}
			names[number] = append(names[number], spec.Names[0].Name)
		}
	}
	if len(names) == 0 {
		t.Fatalf("no constants in %s", path)
	}
	return names
}

func TestEachMethodHasItsOwnNumber(t *testing.T) {
	for number, names := range constants(t, "methods.go") {
		if number == 0 {
			t.Errorf("%s has the number that package gossip reserves", names)
		}
		if len(names) > 1 {
			t.Errorf("%s share the number %d", names, number)
		}
	}
}

func TestNoOtherPackageHasSuchNumbers(t *testing.T) {
	for _, found := range search(t, `gossip\.Method *= *\d+|gossip\.Method\(\d+\)|\w+Since *= *[1-9]\d*`) {
		t.Errorf("%s belongs into package peerapi", found)
	}
}

// The search is textual. It finds the Version of a variable named m, and any Version that is
// compared with a feature's constant.
func TestNoOtherPackageComparesVersions(t *testing.T) {
	allowed := []string{
		"internal/limit/agreement/upgrade.go: m.Version == 0",          // only decides whether a member is silent
		"internal/waiting/ownership.go: m.Version == 0",                // a member of unknown version owns no queue
		"internal/diagnostics/findings/members.go: m.Version < newest", // compares members with each other
	}
	const compared = ` (?:[<>]=?|[=!]=) `
	const versionFirst = `\bm\.Version` + compared + `[\w.]+|\.Version` + compared + `[\w.]*Since\b`
	const versionLast = compared + `m\.Version\b|Since` + compared + `\S+\.Version\b`
	for _, found := range search(t, versionFirst+"|"+versionLast) {
		if !slices.Contains(allowed, found) {
			t.Errorf("%s: use peerapi.Supports", found)
		}
	}
}

// search returns the matches of a pattern in the other packages below node, without their tests.
// Each has the form "path: text".
func search(t *testing.T, pattern string) (matches []string) {
	t.Helper()
	expression := regexp.MustCompile(pattern)
	err := filepath.WalkDir("../..", func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.Name() == "peerapi" || entry.Name() == "node_modules":
			return fs.SkipDir
		case !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go"):
			return nil
		}
		text, err := os.ReadFile(path)
		for _, found := range expression.FindAllString(string(text), -1) {
			matches = append(matches, strings.TrimPrefix(filepath.ToSlash(path), "../../")+": "+found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return matches
}
