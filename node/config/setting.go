package config

import (
	"reflect"
	"regexp"
	"strings"
)

// setting is a field of a struct in schema.go. It is described by these tags:
//
//	yaml       the name in the file
//	doc        the description, with 'code' in single quotes
//	required   "true" if the enclosing mapping must have it
//	default    the default, in YAML
//	unset      the default in words, if it is not a constant
//	range      MIN..MAX; every integer and duration needs it, and the reader enforces it
//	enum       the valid values, separated by commas; the reader enforces it, ignoring case
//	items      MIN..MAX length of a list; the code that uses the list enforces it
//	shorthand  "true" if a scalar in place of the enclosing mapping sets this field
//	apply      how a change takes effect: cluster, reload or restart. Nested settings inherit it
type setting struct {
	reflect.StructField
	name string
}

// settingsOf returns the settings of a struct type, in the order of their declaration.
func settingsOf(t reflect.Type) (all []setting) {
	for _, f := range reflect.VisibleFields(t) {
		if f.Tag.Get("yaml") != "" {
			all = append(all, setting{f, f.Tag.Get("yaml")})
		}
	}
	return all
}

// shorthandOf returns the setting that a scalar in place of the struct stands for.
func shorthandOf(t reflect.Type) (setting, bool) {
	for _, s := range settingsOf(t) {
		if s.is("shorthand") {
			return s, true
		}
	}
	return setting{}, false
}

func (s setting) is(tag string) bool { return s.Tag.Get(tag) == "true" }

func boundsOf(tag reflect.StructTag, key string) (low, high string, ok bool) {
	return strings.Cut(tag.Get(key), "..")
}

func enumOf(tag reflect.StructTag) []string {
	return strings.FieldsFunc(tag.Get("enum"), func(r rune) bool { return r == ',' })
}

var quotedCode = regexp.MustCompile(`(^|[ (])'([^']+)'`)

// doc returns the description in Markdown. A struct tag cannot contain backquotes.
func (s setting) doc() string { return quotedCode.ReplaceAllString(s.Tag.Get("doc"), "$1`$2`") }

// wrapper is a type that only records how a value was written: at and lenient.
type wrapper interface{ wrapped() reflect.Type }

func (at[T]) wrapped() reflect.Type      { return reflect.TypeFor[T]() }
func (lenient[T]) wrapped() reflect.Type { return reflect.TypeFor[T]() }

// valueType returns t without pointers and wrappers.
func valueType(t reflect.Type) reflect.Type {
	if t.Kind() == reflect.Pointer {
		return valueType(t.Elem())
	}
	if w, ok := reflect.Zero(t).Interface().(wrapper); ok {
		return valueType(w.wrapped())
	}
	return t
}

func isMapping(t reflect.Type) bool   { return t.Implements(reflect.TypeFor[interface{ byName() }]()) }
func isOneOrMore(t reflect.Type) bool { return t.Implements(reflect.TypeFor[interface{ orOne() }]()) }

// elemType returns the type of the items of a list, or of the values of a mapping.
func elemType(t reflect.Type) reflect.Type {
	if isMapping(t) {
		return valueType(t.Elem().Field(1).Type)
	}
	return valueType(t.Elem())
}
