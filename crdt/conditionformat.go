package crdt

import (
	"bytes"
	"slices"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// conditionFormat is an encoding of the setting When or Unless, in msgpack. A list uses the first
// format that can express it:
//
//	conditions: [condition…]
//
//	basic
//	condition:  [[method…], [host…], [path…], [header…]]
//	header:     [name, [value…]]
//
//	extended
//	condition:  [[method…], [host…], [path…], [header…], [host expression…], [path expression…], [query…], [cookie…]]
//	header, query, cookie: [name, [value…], [expression…]]
//
//	identity
//	condition:  the fields of extended, and then [claim…], networks
//	claim:      like a header
//	networks:   bin, see encodeNetworks
type conditionFormat struct{ conditionLen, namedLen int }

var (
	basicConditions    = conditionFormat{4, 2}
	extendedConditions = conditionFormat{8, 3}
	identityConditions = conditionFormat{10, 3}
)

func formatOf(conditions []Condition) conditionFormat {
	if slices.ContainsFunc(conditions, func(c Condition) bool { return c.identifies() }) {
		return identityConditions
	}
	if slices.ContainsFunc(conditions, func(c Condition) bool { return c.extended() }) {
		return extendedConditions
	}
	return basicConditions
}

// extended reports whether the condition needs the extended format.
func (c *Condition) extended() bool {
	return len(c.Query)+len(c.Cookies)+len(c.HostExpressions)+len(c.PathExpressions) > 0 ||
		slices.ContainsFunc(c.Headers, func(h HeaderCondition) bool { return len(h.Expressions) > 0 })
}

// identifies reports whether the condition tests claims or networks, which only the identity format
// can encode.
func (c *Condition) identifies() bool { return len(c.Claims)+len(c.Networks) > 0 }

// encode returns the conditions in format f. It returns nil if there are no conditions, or if
// formatOf selects another format for them.
func (f conditionFormat) encode(conditions []Condition) []byte {
	if len(conditions) == 0 || formatOf(conditions) != f {
		return nil
	}
	return f.encodeAny(conditions)
}

// encodeAny returns the conditions in format f, which must be able to express them.
func (f conditionFormat) encodeAny(conditions []Condition) []byte {
	var buf bytes.Buffer
	e := msgpack.NewEncoder(&buf)
	list := func(values []string) {
		e.EncodeArrayLen(len(values))
		for _, value := range values {
			e.EncodeString(value)
		}
	}
	named := func(all []HeaderCondition) {
		e.EncodeArrayLen(len(all))
		for _, h := range all {
			e.EncodeArrayLen(f.namedLen)
			e.EncodeString(h.Name)
			list(h.Values)
			if f != basicConditions {
				list(h.Expressions)
			}
		}
	}
	e.EncodeArrayLen(len(conditions))
	for _, c := range conditions {
		e.EncodeArrayLen(f.conditionLen)
		list(c.Methods)
		list(c.Hosts)
		list(c.Paths)
		named(c.Headers)
		if f != basicConditions {
			list(c.HostExpressions)
			list(c.PathExpressions)
			named(c.Query)
			named(c.Cookies)
		}
		if f == identityConditions {
			named(c.Claims)
			e.EncodeBytes(append([]byte{}, encodeNetworks(c.Networks)...)) // a nil slice would be encoded as msgpack nil, not as bin
		}
	}
	return buf.Bytes()
}

// decode is the reverse of encode. It returns nil for a malformed value.
func (f conditionFormat) decode(b []byte) (conditions []Condition) {
	r := wire.NewReader(b)
	list := func(maxText int) (values []string) {
		for n := r.Array(MaxConditionValues); n > 0 && r.Err() == nil; n-- {
			values = append(values, string(r.String(1, maxText)))
		}
		return values
	}
	named := func() (all []HeaderCondition) {
		for n := r.Array(MaxConditionHeaders); n > 0 && r.Err() == nil; n-- {
			r.Tuple(f.namedLen)
			h := HeaderCondition{Name: string(r.String(1, MaxConditionText)), Values: list(MaxConditionText)}
			if f != basicConditions {
				h.Expressions = list(maxExpressionText)
			}
			all = append(all, h)
		}
		return all
	}
	for n := r.Array(MaxConditions); n > 0 && r.Err() == nil; n-- {
		r.Tuple(f.conditionLen)
		c := Condition{Methods: list(MaxConditionText), Hosts: list(MaxConditionText), Paths: list(MaxConditionText), Headers: named()}
		if f != basicConditions {
			c.HostExpressions = list(maxExpressionText)
			c.PathExpressions = list(maxExpressionText)
			c.Query = named()
			c.Cookies = named()
		}
		if f == identityConditions {
			c.Claims = named()
			c.Networks = decodeNetworks(r.Bytes(maxSetBytes))
		}
		conditions = append(conditions, c)
	}
	if r.Err() != nil {
		return nil
	}
	return conditions
}
