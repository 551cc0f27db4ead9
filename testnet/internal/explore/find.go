package main

import (
	"context"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// listedPackage is the part of the output of go list that findTests needs.
type listedPackage struct {
	Dir, ImportPath                    string
	Module                             struct{ Path string }
	GoFiles, TestGoFiles, XTestGoFiles []string
}

// A symbol is a function, a method or a variable at the top level of a package or its tests.
// Methods are known only by their names.
type symbol struct{ importPath, name string }

// findTests returns the tests that refer to seeds.List, directly or through other symbols of the
// module. It reads only the source, which is much faster than compiling and running all tests.
// Those that use virtual time and need no other program are exact.
func findTests(ctx context.Context, module string) ([]*test, error) {
	packages, err := listPackages(ctx, module)
	if err != nil {
		return nil, err
	}
	users := map[symbol][]symbol{}
	for _, p := range packages {
		for _, name := range slices.Concat(p.GoFiles, p.TestGoFiles, p.XTestGoFiles) {
			file, err := parser.ParseFile(token.NewFileSet(), filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
			if err != nil {
				return nil, err
			}
			addUses(users, p.ImportPath, file)
		}
	}

	seeded := map[symbol]bool{}
	virtual := map[symbol]bool{}
	external := map[symbol]bool{}
	markUsers(virtual, users, symbol{"testing/synctest", "Test"})
	var tests []*test
	for _, p := range packages {
		markUsers(seeded, users, symbol{p.Module.Path + "/testnet/seeds", "List"})
		markUsers(external, users, symbol{p.Module.Path + "/testnet/tier", "Tool"})
		for s := range seeded {
			if s.importPath == p.ImportPath && strings.HasPrefix(s.name, "Test") && s.name != "TestMain" {
				pkg := "." + strings.TrimPrefix(p.ImportPath, p.Module.Path)
				tests = append(tests, &test{pkg: pkg, dir: p.Dir, name: s.name, exact: virtual[s] && !external[s]})
			}
		}
	}
	slices.SortFunc(tests, func(a, b *test) int { return strings.Compare(a.String(), b.String()) })
	return tests, nil
}

func listPackages(ctx context.Context, module string) (packages []listedPackage, err error) {
	output, err := runGo(ctx, module, "list", "-json=Dir,ImportPath,Module,GoFiles,TestGoFiles,XTestGoFiles", "./...")
	if err != nil {
		return nil, err
	}
	for decoder := json.NewDecoder(strings.NewReader(output)); decoder.More(); {
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			return nil, fmt.Errorf("go list: %w", err)
		}
		packages = append(packages, p)
	}
	return packages, nil
}

// addUses adds each symbol that a file declares to the users of the symbols that it mentions.
func addUses(users map[symbol][]symbol, importPath string, file *ast.File) {
	imports := map[string]string{}
	for _, spec := range file.Imports {
		imported, _ := strconv.Unquote(spec.Path.Value) // the parser has checked it
		if spec.Name != nil {
			imports[spec.Name.Name] = imported
		} else {
			imports[path.Base(imported)] = imported
		}
	}
	add := func(user *ast.Ident, declaration ast.Node) {
		for _, used := range mentions(declaration, importPath, imports) {
			users[used] = append(users[used], symbol{importPath, user.Name})
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.FuncDecl:
			add(n.Name, n)
		case *ast.ValueSpec:
			for _, name := range n.Names {
				add(name, n)
			}
		default:
			return true
		}
		return false
	})
}

// mentions returns the symbols that a declaration may refer to. The map imports has the paths of
// its file's imports by their names.
func mentions(declaration ast.Node, importPath string, imports map[string]string) (symbols []symbol) {
	ast.Inspect(declaration, func(n ast.Node) bool {
		switch n := n.(type) {
		case *ast.Ident:
			symbols = append(symbols, symbol{importPath, n.Name})
		case *ast.SelectorExpr:
			if x, ok := n.X.(*ast.Ident); ok && imports[x.Name] != "" {
				symbols = append(symbols, symbol{imports[x.Name], n.Sel.Name})
				return false
			}
		}
		return true
	})
	return symbols
}

// markUsers marks the direct and indirect users of a symbol.
func markUsers(marked map[symbol]bool, users map[symbol][]symbol, s symbol) {
	for _, user := range users[s] {
		if !marked[user] {
			marked[user] = true
			markUsers(marked, users, user)
		}
	}
}
