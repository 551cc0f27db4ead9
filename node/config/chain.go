package config

import (
	"errors"
	"fmt"
	"slices"

	"github.com/openclaw/edge/crdt"
)

// chains reads which quota follows each limit. crdt.NewSet checks the rules of a chain.
func (r *reader) chains(list []limitSchema, defs []crdt.Definition) {
	names := namesOf(defs)
	for i := range list {
		if then := list[i].Then; then.set {
			r.refer(then, then.pos, fmt.Sprintf("limits[%d].then", i), names)
			defs[i].Then = then.value
		}
	}
}

// failSet reports an error from crdt.NewSet. An error about a spending chain is reported at the
// line that causes it.
func (r *reader) failSet(err error, list []limitSchema, groups mapping[[]at[string]]) {
	var invalid interface {
		InvalidChain() (limit, group, reason string)
	}
	if !errors.As(err, &invalid) {
		r.fail(list[0].position, "%v", err)
		return
	}
	limit, group, reason := invalid.InvalidChain()
	for _, g := range groups {
		for _, member := range g.Value {
			if g.Name.value == group && member.value == limit {
				r.fail(member.pos, "groups.%s: %s", group, reason)
				return
			}
		}
	}
	i := slices.IndexFunc(list, func(l limitSchema) bool { return l.Name.value == limit })
	r.fail(list[i].Then.pos, "limits[%d].then: %s", i, reason)
}
