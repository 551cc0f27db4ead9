package peerapi

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/gossip"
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

func TestThisNodeAnnouncesEveryFeature(t *testing.T) {
	for version, names := range constants(t, "versions.go") {
		if version > gossip.Version {
			t.Errorf("%s: version %d is not announced yet; raise protocol.Version", names, version)
		}
	}
}

func TestNoOtherPackageHasSuchNumbers(t *testing.T) {
	declaration := regexp.MustCompile(`gossip\.Method *= *\d+|gossip\.Method\(\d+\)|\w+Since *= *[1-9]\d*`)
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
		for _, found := range declaration.FindAll(text, -1) {
			t.Errorf("%s: %s belongs into package peerapi", path, found)
		}
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
}
