package api_test

import (
	"cmp"
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"io/fs"
	"net/http"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

// impliedCode returns the code that the words of an error promise to a person.
func impliedCode(r api.Refusal) api.Code {
	says := func(words string) bool { return strings.Contains(r.Detail, words) }
	isUnavailable := r.Status == http.StatusServiceUnavailable
	switch {
	case r.Status == http.StatusNotFound && says("nothing is at this path"):
		return api.CodeNoRoute
	case r.Status == http.StatusGone && says("reservation expired"):
		return api.CodeReservationExpired
	case isUnavailable && says("loading its data"):
		return api.CodeLoading
	case says("nothing was "), isUnavailable && says("has reached its maximum"):
		return api.CodeNotApplied
	}
	return api.CodeOther
}

// People read the words of an error, and clients its code. Both must learn the same, such as that
// nothing was changed. This test reads the node's source, because many errors are hard to provoke.
func TestWordsAndCodesAgree(t *testing.T) {
	files, coded := token.NewFileSet(), 0
	check := func(n ast.Node) bool {
		written, ok := refusalIn(n)
		if !ok {
			return true
		}
		if written.Code != api.CodeOther {
			coded++
		}
		if implied := impliedCode(written); implied != written.Code {
			t.Errorf("%s: the code is %q, but the words imply %q: %s", files.Position(n.Pos()), written.Code, implied, written.Detail)
		}
		return false
	}
	err := filepath.WalkDir("..", func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Name() == "client" {
			return fs.SkipDir
		}
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		file, err := parser.ParseFile(files, path, nil, parser.SkipObjectResolution)
		if err == nil {
			ast.Inspect(file, check)
		}
		return err
	})
	if err != nil || coded == 0 {
		t.Fatalf("found %d errors with a code: %v", coded, err)
	}
}

// refusalIn returns the error that n creates, if n is an api.Refusal literal or a call of
// api.Refuse or With. The detail is the concatenation of its strings.
func refusalIn(n ast.Node) (r api.Refusal, ok bool) {
	switch n := n.(type) {
	case *ast.CompositeLit:
		ok = n.Type != nil && types.ExprString(n.Type) == "api.Refusal"
	case *ast.CallExpr:
		name := types.ExprString(n.Fun)
		ok = name == "api.Refuse" || name == "api.WithCode"
	}
	if !ok {
		return r, false
	}
	statuses := map[string]int{"StatusNotFound": http.StatusNotFound, "StatusGone": http.StatusGone, "StatusServiceUnavailable": http.StatusServiceUnavailable}
	codes := map[string]api.Code{
		"CodeNotApplied": api.CodeNotApplied, "CodeLoading": api.CodeLoading, "CodeNoRoute": api.CodeNoRoute,
		"CodeReservationExpired": api.CodeReservationExpired,
	}
	r.Code = api.CodeOther // also for an invalid token and an unknown limit or name, whose words must imply no code
	for part := range ast.Preorder(n) {
		switch part := part.(type) {
		case *ast.Ident:
			r.Status = cmp.Or(statuses[part.Name], r.Status)
			r.Code = cmp.Or(codes[part.Name], r.Code)
		case *ast.BasicLit:
			if part.Kind == token.STRING {
				r.Detail += part.Value[1 : len(part.Value)-1]
			}
		}
	}
	return r, true
}
