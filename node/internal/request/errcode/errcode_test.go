package errcode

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

func TestWordsAreReadOnlyWithoutACode(t *testing.T) {
	for _, c := range []struct {
		sent api.Refusal
		want api.Code
	}{
		{api.Refusal{Status: 503, Detail: "no leader; nothing was changed"}, api.CodeNotApplied},
		{api.Refusal{Status: 503, Detail: "this key has reached its maximum of 10 reservations"}, api.CodeNotApplied},
		{api.Refusal{Status: 503, Detail: "this node is still loading its data; nothing was changed"}, api.CodeLoading},
		{api.Refusal{Status: 404, Detail: "nothing is at this path"}, api.CodeNoRoute},
		{api.Refusal{Status: 410, Detail: "this reservation expired at noon"}, api.CodeReservationExpired},
		{api.Refusal{Status: 503, Detail: "the leader did not confirm this request"}, ""},
		{api.Refusal{Status: 503, Detail: "nothing was changed", Code: api.CodeOther}, api.CodeOther},
		{api.Refusal{Status: 503, Detail: "nothing was changed", Code: "from_a_later_version"}, "from_a_later_version"},
	} {
		if got := Infer(&c.sent); got != c.want {
			t.Errorf("%+v has the code %q, want %q", c.sent, got, c.want)
		}
	}
}

// Released clients read the words of an error, and current ones its code. This test reads the
// node's source, because many errors are hard to provoke.
func TestWordsAndCodesAgree(t *testing.T) {
	files, coded := token.NewFileSet(), 0
	check := func(n ast.Node) bool {
		written, ok := refusalIn(n)
		if !ok {
			return true
		}
		if written.Code == api.CodeUnknownName { // released command lines look for the name, followed by a colon
			if !strings.HasPrefix(written.Detail, "%.64s: ") {
				t.Errorf("%s: the words do not begin with the name: %s", files.Position(n.Pos()), written.Detail)
			}
			return false
		}
		if written.Code != api.CodeOther {
			coded++
		}
		words := api.Refusal{Status: written.Status, Detail: written.Detail}
		if implied := cmp.Or(Infer(&words), api.CodeOther); implied != written.Code {
			t.Errorf("%s: the code is %q, but released clients take the words for %q: %s", files.Position(n.Pos()), written.Code, implied, written.Detail)
		}
		return false
	}
	err := filepath.WalkDir("../../..", func(path string, entry fs.DirEntry, err error) error {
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
		ok = name == "api.Refuse" || name == "errcode.With"
	}
	if !ok {
		return r, false
	}
	statuses := map[string]int{"StatusNotFound": http.StatusNotFound, "StatusGone": http.StatusGone, "StatusServiceUnavailable": http.StatusServiceUnavailable}
	codes := map[string]api.Code{
		"CodeNotApplied": api.CodeNotApplied, "CodeLoading": api.CodeLoading, "CodeNoRoute": api.CodeNoRoute,
		"CodeUnknownName": api.CodeUnknownName, "CodeReservationExpired": api.CodeReservationExpired,
	}
	r.Code = api.CodeOther // also for an invalid token and an unknown limit, whose words must imply no code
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
