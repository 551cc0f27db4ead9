package config

import (
	"reflect"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/node/internal/settings/compat"
	"github.com/openclaw/edge/node/internal/settings/mistake"
)

// The first release accepted any value for counts, in_flight and the entries of a plan, as it did
// not implement them. Its configs must still start, so a mistake in these settings is a warning,
// and the setting then behaves as it did in that release. From compatibility level 2 on, such a
// mistake is an error.
// Each mistake names the setting that it affects, so that a node can reject the file if that
// setting has a working value.

// lenient is a setting whose mistakes are not reported when the file is decoded. The code that
// interprets it decides what they mean. Conditions use it too, and report their mistakes as errors.
type lenient[T any] struct {
	node ast.Node // nil: the file does not have the setting
}

func (l *lenient[T]) read(n ast.Node) error {
	l.node = n
	return nil
}

func (l *lenient[T]) isSet() bool { return l.node != nil }

func (l *lenient[T]) pos() position {
	if !l.isSet() {
		return position{}
	}
	return positionOf(l.node.GetToken())
}

// decode returns the value, and reports its mistakes to r.
func (l *lenient[T]) decode(r *reader, path string) (value T) {
	if l.isSet() {
		r.value(l.node, reflect.ValueOf(&value).Elem(), path)
	}
	return value
}

// ignore records a mistake in a setting, and warns of it. The parameter consequence is a sentence
// to append to the warning, and may be empty.
func (r *reader) ignore(in mistake.Setting, p problemAt, consequence string) {
	if compat.IgnoredValue.RejectedAt(r.level) {
		r.fail(p.position, "%s", p.text)
		return
	}
	r.mistakes = append(r.mistakes, mistake.New(r.say(p.position, "%s", p.text), in))
	if consequence != "" {
		p.text += ". " + consequence
	}
	r.warn(p.position, "%s", p.text)
}

// ignoreIfEmpty records a mistake if the section is present in the file but has no content.
func (r *reader) ignoreIfEmpty(section string, in mistake.Setting) {
	if pos, isEmpty := r.empty[section]; isEmpty {
		r.ignore(in, pos.problem("%s: empty; add its entries, or remove it", section), "The file has no "+section)
	}
}

// tolerate calls the function read. Any errors that it reports become warnings, and are recorded as
// mistakes in the given setting. tolerate returns true if there were none.
func (r *reader) tolerate(in mistake.Setting, consequence string, read func()) bool {
	earlier := r.problems
	r.problems = nil
	read()
	found := r.problems
	r.problems = earlier
	for _, p := range found {
		r.ignore(in, p, consequence)
	}
	return len(found) == 0
}
