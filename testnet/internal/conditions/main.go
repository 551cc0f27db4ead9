// Command conditions reports hard-to-read statements in the Go files that it is given. It has the
// rules that golangci-lint cannot express:
//
//   - The header of an if or switch statement assigns only a value that the statement tests.
//   - A boolean expression has at most four terms.
//   - Outside tests, an assignment has at most two values on its right side.
//
// testnet/lint.sh runs it.
package main

import (
	"flag"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"os"
	"slices"
	"strings"
)

const (
	maxTerms  = 4
	maxValues = 2
)

func main() {
	flag.Parse()
	status := 0
	for _, path := range flag.Args() {
		findings, err := check(path, nil)
		if err != nil {
			findings = []string{err.Error()}
		}
		for _, finding := range findings {
			fmt.Println(finding)
			status = 1
		}
	}
	os.Exit(status)
}

// check returns the findings in one file. If source is nil, it reads the file from path.
func check(path string, source any) ([]string, error) {
	files := token.NewFileSet()
	file, err := parser.ParseFile(files, path, source, parser.ParseComments|parser.SkipObjectResolution)
	if err != nil || ast.IsGenerated(file) {
		return nil, err
	}
	var findings []string
	report := func(at ast.Node, problem string) {
		findings = append(findings, fmt.Sprintf("%s: %s", files.Position(at.Pos()), problem))
	}
	counted := map[ast.Expr]bool{} // operators that are part of a larger expression
	ast.Inspect(file, func(node ast.Node) bool {
		if init, tested := header(node); init != nil && !assignsAny(init, tested) {
			report(init, "the header has a statement whose result is not tested; move it to its own line")
		}
		if a, ok := node.(*ast.AssignStmt); ok && len(a.Rhs) > maxValues && !strings.HasSuffix(path, "_test.go") {
			report(a, fmt.Sprintf("the assignment has %d values; give each its own line", len(a.Rhs)))
		}
		if e, ok := node.(*ast.BinaryExpr); ok && !counted[e] {
			if n := countTerms(e, counted); n > maxTerms {
				report(e, fmt.Sprintf("the condition has %d terms; give its parts names", n))
			}
		}
		return true
	})
	return findings, nil
}

// header returns the first statement in the header of an if or switch statement, and what that
// statement tests.
func header(node ast.Node) (init ast.Stmt, tested []ast.Node) {
	switch s := node.(type) {
	case *ast.IfStmt:
		return s.Init, []ast.Node{s.Cond}
	case *ast.TypeSwitchStmt:
		return s.Init, []ast.Node{s.Assign}
	case *ast.SwitchStmt:
		if s.Tag != nil {
			tested = append(tested, s.Tag)
		}
		for _, clause := range s.Body.List {
			for _, e := range clause.(*ast.CaseClause).List {
				tested = append(tested, e)
			}
		}
		return s.Init, tested
	}
	return nil, nil
}

// assignsAny reports whether init assigns to something that occurs in tested.
func assignsAny(init ast.Stmt, tested []ast.Node) bool {
	assignment, ok := init.(*ast.AssignStmt)
	if !ok {
		return false
	}
	var targets []string
	for _, target := range assignment.Lhs {
		targets = append(targets, types.ExprString(target))
	}
	for _, root := range tested {
		for node := range ast.Preorder(root) {
			if e, ok := node.(ast.Expr); ok && slices.Contains(targets, types.ExprString(e)) {
				return true
			}
		}
	}
	return false
}

// countTerms returns the number of operands that && and || join in e, and adds those operators to
// counted.
func countTerms(e ast.Expr, counted map[ast.Expr]bool) int {
	switch e := ast.Unparen(e).(type) {
	case *ast.UnaryExpr:
		if e.Op == token.NOT {
			return countTerms(e.X, counted)
		}
	case *ast.BinaryExpr:
		if e.Op == token.LAND || e.Op == token.LOR {
			counted[e] = true
			return countTerms(e.X, counted) + countTerms(e.Y, counted)
		}
	}
	return 1
}
