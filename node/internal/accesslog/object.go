package accesslog

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// path is the location of a value in nested JSON objects, such as request.host.
type path struct {
	whole string // the unsplit path, because a member's name may itself contain dots
	names []string
}

func paths(texts ...string) (all []path) {
	for _, text := range texts {
		all = append(all, path{text, strings.Split(text, ".")})
	}
	return all
}

// object holds the members of a JSON object. The text is split once, because gjson.Get would scan
// it again for each path. The slices are reused for the next line.
type object struct {
	names  []string
	values []gjson.Result

	child      *object // the nested object that was read last
	childIndex int     // the index of child in values, or -1
}

func (o *object) split(value gjson.Result) {
	o.names = o.names[:0]
	o.values = o.values[:0]
	o.childIndex = -1
	value.ForEach(func(name, value gjson.Result) bool {
		o.names, o.values = append(o.names, name.Str), append(o.values, value)
		return true
	})
}

func (o *object) member(name string) gjson.Result { return o.nested(name) }

// nested returns the value at a path, given as one member name for each level.
func (o *object) nested(names ...string) gjson.Result {
	i := slices.Index(o.names, names[0])
	switch {
	case i >= 0 && len(names) == 1:
		return o.values[i]
	case i < 0 || !o.values[i].IsObject():
		return gjson.Result{}
	}
	return o.open(i).nested(names[1:]...)
}

// open returns the object that is the value of member i.
func (o *object) open(i int) *object {
	if o.child == nil {
		o.child = &object{}
	}
	if o.childIndex != i {
		o.childIndex = i
		o.child.split(o.values[i])
	}
	return o.child
}

// anyCase is like nested, but falls back to a last name in another case, because servers differ in
// how they spell headers.
func (o *object) anyCase(names ...string) gjson.Result {
	i := slices.Index(o.names, names[0])
	if i < 0 && len(names) == 1 {
		i = slices.IndexFunc(o.names, func(name string) bool { return len(name) == len(names[0]) && strings.EqualFold(name, names[0]) })
	}
	if i >= 0 && len(names) > 1 && o.values[i].IsObject() {
		return o.open(i).anyCase(names[1:]...)
	}
	if i < 0 || len(names) > 1 {
		return gjson.Result{}
	}
	return o.values[i]
}

func (o *object) at(p path) gjson.Result {
	value := o.nested(p.names...)
	if !value.Exists() && len(p.names) > 1 {
		return o.member(p.whole)
	}
	return value
}
