package config

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml"
	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"
)

// A strict reading of YAML into a struct: every mistake is reported, each with line, column
// and what to write instead.
//
// Why not the library's own decoder: it stops at the first mistake, words it in Go types,
// and forgets where a value stood, so that a later check ("no such limit") has no line to
// name. Its parser does the hard part. Aliases and tags are refused: no setting needs them.

type position struct{ line, column int }

func positionOf(t *token.Token) position {
	if t == nil || t.Position == nil {
		return position{1, 1}
	}
	return position{t.Position.Line, t.Position.Column}
}

// reader collects what is wrong with a file, up to maxProblems.
type reader struct {
	file     string
	problems []problemAt
	warnings []string
	empty    map[string]position // by path: lists and mappings without a value
	called   map[string]string   // by name: what the section keys says of it, as crdt.Definition.Key has it

	lists        map[string]*addressList // the section networks, by name
	networkFiles []networkFile
	expanded     int // the number of networks that names have stood for so far

	noSecrets bool // see ReadWithoutSecrets

	tag reflect.StructTag // of the setting that is being read
}

type problemAt struct {
	position
	text string
}

// maxProblems bounds the report for a file that is no config at all.
const maxProblems = 1000

func (r *reader) fail(pos position, format string, args ...any) {
	if len(r.problems) < maxProblems {
		r.problems = append(r.problems, problemAt{pos, fmt.Sprintf(format, args...)})
	}
}

// failIfEmpty reports a section that is present in the file but has no content.
func (r *reader) failIfEmpty(section string) {
	if pos, isEmpty := r.empty[section]; isEmpty {
		r.fail(pos, "%s: empty; add its entries, or remove it", section)
	}
}

// err is all problems, a line each, in the order of the file; nil if there are none.
func (r *reader) err() error {
	slices.SortStableFunc(r.problems, func(a, b problemAt) int {
		return cmp.Or(cmp.Compare(a.line, b.line), cmp.Compare(a.column, b.column))
	})
	var all []error
	for _, p := range r.problems {
		all = append(all, errors.New(r.say(p.position, "%s", p.text)))
	}
	return errors.Join(all...)
}

func (r *reader) warn(pos position, format string, args ...any) {
	r.warnings = append(r.warnings, r.say(pos, "warning: "+format, args...))
}

func (r *reader) say(pos position, format string, args ...any) string {
	text := fmt.Sprintf(format, args...)
	if len(text) > 2*maxShown { // a value without its end: what to write comes after it
		text = strings.ToValidUTF8(text[:maxShown], "") + " … " + strings.ToValidUTF8(text[len(text)-maxShown:], "")
	}
	return fmt.Sprintf("%s:%d:%d: %s", r.file, pos.line, pos.column, text)
}

const maxShown = 500 // bytes of each end of a message

// read parses text into the struct that v points to. An empty document leaves it alone.
func (r *reader) read(text []byte, v any) {
	r.empty = map[string]position{}
	if bytes.IndexByte(text, 0) >= 0 && bytes.IndexByte(comment.ReplaceAll(text, nil), 0) >= 0 { // a comment may contain anything
		r.fail(position{1, 1}, "the file contains zero bytes and is not UTF-8 text; save it as UTF-8")
		return
	}
	tokens, tooMuch, where := tokenize(string(text))
	if tooMuch != "" {
		r.fail(where, "%s", tooMuch)
		return
	}
	tree, err := parser.Parse(tokens, 0)
	if err != nil {
		var e yaml.Error
		if errors.As(err, &e) {
			pos := positionOf(e.GetToken())
			r.fail(pos, "invalid YAML: %s%s", strings.ReplaceAll(e.GetMessage(), "character '\t' that cannot start any token", "a tab"), cmp.Or(syntaxHelp(text, pos.line), bracketHelp(tokens, pos.line)))
		} else {
			r.fail(position{1, 1}, "invalid YAML: %v", err)
		}
		return
	}
	for i, doc := range tree.Docs {
		switch {
		case doc.Body == nil:
		case i > 0:
			r.fail(positionOf(doc.Body.GetToken()), "the file contains more than one YAML document; merge them and delete the --- separator")
		default:
			r.value(doc.Body, reflect.ValueOf(v).Elem(), "")
		}
	}
}

var noField = regexp.MustCompile(`^[\s-]*\w+(:\S| *=)`)

// syntaxHelp says what to write in a line that is no YAML, where the parser's words do not.
func syntaxHelp(text []byte, line int) string {
	lines := strings.Split(string(text), "\n")
	if line > len(lines) {
		return ""
	}
	switch here := lines[line-1]; {
	case strings.Contains(here[:len(here)-len(strings.TrimLeft(here, " \t"))], "\t"):
		return "; indent with spaces, not tabs"
	case strings.HasPrefix(here, "```"):
		return "; remove the Markdown code fence lines"
	case strings.HasPrefix(strings.TrimSpace(here), "//"):
		return "; comments start with #"
	case strings.HasPrefix(here, ">"):
		return "; remove the > at the start of each line"
	case noField.MatchString(here):
		return "; separate the field from its value with a colon and a space"
	}
	return ""
}

// bracketHelp names a bracket before a line that is never closed. The parser reads on as if it were
// inside that bracket, and can fail much later.
func bracketHelp(tokens token.Tokens, line int) string {
	var open token.Tokens
	for _, t := range tokens {
		switch {
		case t.Type == token.MappingStartType || t.Type == token.SequenceStartType:
			open = append(open, t)
		case len(open) > 0 && (t.Type == token.MappingEndType || t.Type == token.SequenceEndType):
			open = open[:len(open)-1]
		}
	}
	if len(open) == 0 || open[0].Position.Line >= line {
		return ""
	}
	return fmt.Sprintf("; the %s in line %d is not closed", open[0].Value, open[0].Position.Line)
}

func (r *reader) value(n ast.Node, v reflect.Value, path string) {
	if here, ok := v.Addr().Interface().(interface{ stands(position) }); ok {
		here.stands(positionOf(n.GetToken()))
	}
	switch n.(type) {
	case *ast.AnchorNode, *ast.AliasNode, *ast.TagNode:
		advice := "use a literal value"
		if strings.Contains(path, ".host") {
			advice = "put a value that starts with * in quotes"
		}
		r.fail(positionOf(n.GetToken()), "%s: YAML anchors, aliases and tags are not supported; %s", name(path), advice)
		return
	}
	if s, ok := v.Addr().Interface().(scalar); ok {
		if err := s.read(n); err != nil {
			r.fail(positionOf(n.GetToken()), "%s: %v", name(path), err)
		}
		r.rejectMonths(s, path)
		return
	}
	if _, null := n.(*ast.NullNode); null {
		r.empty[path] = positionOf(n.GetToken())
		if v.Type() == reflect.TypeFor[oneOrMore[at[time.Duration]]]() {
			r.fail(positionOf(n.GetToken()), "%s: the value is missing", path)
		}
		return // a section whose lines are all commented out
	}
	switch v.Kind() {
	case reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		r.value(n, v.Elem(), path)
	case reflect.Struct:
		if w, ok := v.Addr().Interface().(interface{ word() *at[string] }); ok && n.Type() == ast.StringType { // a name stands for it
			r.value(n, reflect.ValueOf(w.word()).Elem(), path)
			return
		}
		if s, ok := shorthandOf(v.Type()); ok && n.Type() != ast.MappingType && n.Type() != ast.MappingValueType {
			r.setting(n, v, s, path)
			return
		}
		r.fields(n, v, path)
	case reflect.Slice:
		if _, ok := v.Interface().(interface{ byName() }); ok {
			r.entries(n, v, path)
			return
		}
		seq, ok := n.(*ast.SequenceNode)
		tag := r.tag // the range of a list applies to each item
		if _, lone := v.Interface().(interface{ orOne() }); lone && !ok {
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
			r.constrained(n, v.Index(0), tag, path)
			return
		}
		if !ok {
			r.fail(positionOf(n.GetToken()), "%s: expected a list; enclose the items in [ ], or put each on a line that starts with a dash", name(path))
			return
		}
		v.Set(reflect.MakeSlice(v.Type(), len(seq.Values), len(seq.Values)))
		for i, item := range seq.Values {
			r.constrained(item, v.Index(i), tag, fmt.Sprintf("%s[%d]", path, i))
		}
	default:
		panic("config: no rule for " + v.Type().String())
	}
}

// oneOrMore is a list that may be written as its only item.
type oneOrMore[T any] []T

func (oneOrMore[T]) orOne() {}

// mapping is a mapping whose keys are names that the author chose, in the order of the file.
type mapping[T any] []entry[T]

type entry[T any] struct {
	Name  at[string]
	Value T
}

func (mapping[T]) byName() {}

func (r *reader) entries(n ast.Node, v reflect.Value, path string) {
	pairs := r.pairs(n, path)
	v.Set(reflect.MakeSlice(v.Type(), len(pairs), len(pairs)))
	for i, pair := range pairs {
		key := pair.Key.GetToken()
		v.Index(i).Field(0).Set(reflect.ValueOf(at[string]{value: key.Value, pos: positionOf(key), set: true, good: true}))
		r.value(pair.Value, v.Index(i).Field(1), join(path, key.Value))
	}
}

// flags are of the command line, where people look for them in the file.
var flags = map[string]string{"http": "--http HOST:PORT", "grpc": "--grpc HOST:PORT", "advertise": "--advertise HOST:PORT", "data_dir": "--data-dir DIR",
	"metrics_port": "--metrics-port PORT"}

// fields reads a mapping into a struct whose fields are tagged with their names in the
// file. A struct that embeds a position is told where the mapping stands.
func (r *reader) fields(n ast.Node, v reflect.Value, path string) {
	known := map[string]setting{}
	for _, s := range settingsOf(v.Type()) {
		known[s.name] = s
	}
	pairs := r.pairs(n, path)
	if here, ok := v.Addr().Interface().(interface{ stands(position) }); ok && len(pairs) > 0 {
		here.stands(positionOf(pairs[0].Key.GetToken()))
	}
	for _, pair := range pairs {
		key := pair.Key.GetToken()
		s, ok := known[key.Value]
		if !ok {
			if flag := flags[key.Value]; flag != "" && path == "" {
				r.fail(positionOf(key), "%s: not a config file setting; remove it, and pass %s or set OPENCLAW_%s", key.Value, flag, strings.ToUpper(key.Value))
				continue
			}
			if _, err := strconv.Atoi(key.Value); err == nil {
				r.fail(positionOf(key), "%s: the comma before %s ends the value; use no thousands separator, and a dot for decimals", name(path), key.Value)
				continue
			}
			if strings.HasPrefix(key.Value, "/") && pair.Value.Type() == ast.NullType {
				r.fail(positionOf(key), "%s: the comma before %s ends the value; enclose several paths in [ ]", name(path), key.Value)
				continue
			}
			if len(r.problems) >= maxProblems {
				continue // it would not be reported, and finding the nearest name is slow
			}
			names := slices.Sorted(maps.Keys(known))
			hint := fieldHint(key.Value, names, pairs, path)
			r.fail(positionOf(key), "%s: unknown field %q%s; expected one of %s", name(path), key.Value, hint, strings.Join(names, ", "))
			continue
		}
		r.setting(pair.Value, v, s, join(path, key.Value))
	}
}

// setting reads n into the field s of the struct v.
func (r *reader) setting(n ast.Node, v reflect.Value, s setting, path string) {
	r.constrained(n, v.FieldByIndex(s.Index), s.Tag, path)
}

// constrained reads n into v, within the range and the enum of a tag.
func (r *reader) constrained(n ast.Node, v reflect.Value, tag reflect.StructTag, path string) {
	if a, ok := v.Addr().Interface().(interface{ constrain(reflect.StructTag) }); ok {
		a.constrain(tag)
	}
	r.tag = tag
	r.value(n, v, path)
}

func (r *reader) pairs(n ast.Node, path string) []*ast.MappingValueNode {
	switch n := n.(type) {
	case *ast.MappingNode:
		return n.Values
	case *ast.MappingValueNode:
		return []*ast.MappingValueNode{n}
	}
	r.fail(positionOf(n.GetToken()), "%s: expected a mapping of fields to values", name(path))
	return nil
}

func name(path string) string {
	if path == "" {
		return "config"
	}
	return path
}

func join(path, field string) string { return strings.TrimPrefix(path+"."+field, ".") }
