package main

import (
	"go/ast"
	"go/build"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
)

var (
	testName      = regexp.MustCompile(`^(Test|Fuzz)($|\P{Ll})`)
	otherTestFile = regexp.MustCompile(`\.test\.[cm]?[jt]s$|(^|/)test_[^/]*\.py$`)
	ignoredByGo   = regexp.MustCompile(`(^|/)(testdata/|[._])`)
)

// findTests returns the Go tests of all modules that have changed since a commit, and the changed
// test files that it cannot run.
func findTests(root, commit string) (tests []*test, uncovered []string, err error) {
	files, err := changedFiles(root, commit)
	if err != nil {
		return nil, nil, err
	}
	dirs := map[string]bool{}
	for _, file := range files {
		switch {
		case otherTestFile.MatchString(file):
			uncovered = append(uncovered, file+" (not Go)")
		case !strings.HasSuffix(file, "_test.go") || ignoredByGo.MatchString(file):
		case isBuilt(filepath.Join(root, file)):
			dirs[path.Dir(file)] = true
		default:
			uncovered = append(uncovered, file+" (excluded by build constraints)")
		}
	}
	for _, dir := range slices.Sorted(maps.Keys(dirs)) {
		before, err := committedTests(root, commit, dir)
		if err != nil {
			return nil, nil, err
		}
		after, err := currentTests(filepath.Join(root, dir))
		if err != nil {
			return nil, nil, err
		}
		names, err := changedTests(before, after)
		if err != nil {
			return nil, nil, err
		}
		for _, name := range names {
			tests = append(tests, &test{pkg: "./" + dir, name: name})
		}
	}
	return tests, uncovered, nil
}

// isBuilt is also true for a file that cannot be read or parsed, so that a later step reports it.
func isBuilt(file string) bool {
	matches, err := build.Default.MatchFile(filepath.Split(file))
	return matches || err != nil
}

// currentTests returns the content of a directory's test files, by path.
func currentTests(dir string) (map[string]string, error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	files := map[string]string{}
	for _, entry := range entries {
		file := filepath.Join(dir, entry.Name())
		if strings.HasSuffix(file, "_test.go") && isBuilt(file) {
			text, err := os.ReadFile(file)
			if err != nil {
				return nil, err
			}
			files[file] = string(text)
		}
	}
	return files, nil
}

// A declaration is a function, a method, a type, a variable or a constant at the top level of a
// test file.
type declaration struct {
	name     string
	receiver string // the type of a method
	isFunc   bool
	text     string // without the doc comment
	mentions []string
}

// changedTests compares two versions of a package's test files. It returns the tests whose
// declaration is new or different, or that use such a declaration. A test that has only moved to
// another file is unchanged.
func changedTests(before, after map[string]string) ([]string, error) {
	old, _ := parseDeclarations(before) // whatever did not parse counts as changed
	current, err := parseDeclarations(after)
	if err != nil {
		return nil, err
	}
	known := map[string]bool{}
	for _, d := range old {
		known[d.text] = true
	}
	var names []string
	for _, d := range current {
		isTest := d.isFunc && d.receiver == "" && testName.MatchString(d.name) && d.name != "TestMain"
		if isTest && slices.ContainsFunc(usedBy(d.name, current), func(used declaration) bool { return !known[used.text] }) {
			names = append(names, d.name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names), nil
}

// usedBy returns the declarations that a test may use, directly or not, including its own. It goes
// by names alone, so it can return too many.
func usedBy(test string, all []declaration) (used []declaration) {
	declared := map[string]bool{}
	for _, d := range all {
		declared[d.name] = true
	}
	mentioned := map[string]bool{test: true, "TestMain": true, "init": true}
	isUsed := func(d declaration) bool {
		if declared[d.receiver] { // another package may call an exported method through an interface
			return mentioned[d.receiver] && (mentioned[d.name] || token.IsExported(d.name))
		}
		return mentioned[d.name] && d.name != "_"
	}
	rest := slices.Clone(all)
	for i := slices.IndexFunc(rest, isUsed); i >= 0; i = slices.IndexFunc(rest, isUsed) {
		used = append(used, rest[i])
		for _, name := range rest[i].mentions {
			mentioned[name] = true
		}
		rest = slices.Delete(rest, i, i+1)
	}
	return used
}

func parseDeclarations(files map[string]string) (all []declaration, err error) {
	for name, text := range files {
		file, err := parser.ParseFile(token.NewFileSet(), name, text, parser.SkipObjectResolution)
		if err != nil {
			return nil, err
		}
		declare := func(name *ast.Ident, n ast.Node) declaration {
			return declaration{name: name.Name, text: text[n.Pos()-file.FileStart : n.End()-file.FileStart], mentions: identifiers(n)}
		}
		ast.Inspect(file, func(n ast.Node) bool {
			switch n := n.(type) {
			case *ast.FuncDecl:
				d := declare(n.Name, n)
				d.isFunc = true
				if n.Recv.NumFields() > 0 {
					d.receiver = identifiers(n.Recv.List[0].Type)[0]
				}
				all = append(all, d)
			case *ast.TypeSpec:
				all = append(all, declare(n.Name, n))
			case *ast.ValueSpec:
				for _, name := range n.Names {
					all = append(all, declare(name, n))
				}
			default:
				return true
			}
			return false
		})
	}
	return all, nil
}

func identifiers(root ast.Node) (names []string) {
	for n := range ast.Preorder(root) {
		if identifier, ok := n.(*ast.Ident); ok {
			names = append(names, identifier.Name)
		}
	}
	return names
}
