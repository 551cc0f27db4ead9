package config

import (
	"reflect"

	"github.com/goccy/go-yaml/ast"
)

// lenient is a setting that is not decoded with the rest of the file. The code that interprets it
// decodes it, because it has several forms or needs errors of its own.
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
