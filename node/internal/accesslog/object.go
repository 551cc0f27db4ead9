package accesslog

import (
	"slices"
	"strings"

	"github.com/tidwall/gjson"
)

// path is a dotted path.
type path struct {
	whole string // a member's name may itself have dots
	names []string
}

func paths(texts ...string) (all []path) {
	for _, text := range texts {
		all = append(all, path{text, strings.Split(text, ".")})
	}
	return all
}

// object is the members of a JSON object. It is split once, as gjson.Get would scan the text again for each path. Its memory is reused.
type object struct {
	names  []string
	values []gjson.Result

	child      *object // the nested object that was read last
	childIndex int     // of that member; -1: none
}

func (o *object) split(value gjson.Result) {
	o.names, o.values, o.childIndex = o.names[:0], o.values[:0], -1
	value.ForEach(func(name, value gjson.Result) bool {
		o.names, o.values = append(o.names, name.Str), append(o.values, value)
		return true
	})
}

func (o *object) member(name string) gjson.Result { return o.nested(name) }

// nested returns the value that one or more names lead to.
func (o *object) nested(names ...string) gjson.Result {
	i := slices.Index(o.names, names[0])
	switch {
	case i >= 0 && len(names) == 1:
		return o.values[i]
	case i < 0 || !o.values[i].IsObject():
		return gjson.Result{}
	case o.child == nil:
		o.child = &object{}
	}
	if o.childIndex != i {
		o.childIndex = i
		o.child.split(o.values[i])
	}
	return o.child.nested(names[1:]...)
}

func (o *object) at(p path) gjson.Result {
	value := o.nested(p.names...)
	if !value.Exists() && len(p.names) > 1 {
		return o.member(p.whole)
	}
	return value
}
