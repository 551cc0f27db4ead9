package match

import (
	"strings"

	"github.com/openclaw/edge/node/api"
)

// maxVariants is the maximum number of values of a method, host or target that are matched. With
// more, the attribute is unknown.
const maxVariants = 4

// variant is one of several values that a request has for its method, host or target.
type variant string

func (v variant) Method() string { return string(v) }
func (v variant) Host() string   { return string(v) }
func (v variant) Target() string { return string(v) }

func (variant) Header(string) (values []string, known bool) { return nil, false }

// variantsOf returns one Request for each value of the attribute that f tests, or nil unless it has
// several values. That happens when a proxy repeats a header, joins its values with commas, or
// passes through a client's alternative header that differs from its own.
func (r *Request) variantsOf(f field) []Request {
	var single, name string
	switch f {
	case methodField:
		single, name = r.Attributes.Method(), api.AttrMethod
	case hostField:
		single, name = r.Attributes.Host(), api.AttrHost
	case pathField, queryField:
		f = pathField
		single = r.Attributes.Target()
		name = api.AttrPath
	default:
		return nil
	}
	if r.variants[f] != nil || single != "" && (f == pathField || !strings.Contains(single, ",")) {
		return r.variants[f]
	}
	values, described := r.attribute(name)
	if single != "" {
		values = []string{single}
	}
	if f != pathField && values != nil {
		values = strings.SplitN(strings.Join(values, ","), ",", maxVariants+1)
	}
	if len(values) < 2 || len(values) > maxVariants || described && f == pathField { // middleware sends paths without the query, so they are not full targets
		return nil
	}
	r.variants[f] = make([]Request, len(values))
	for i, value := range values {
		r.variants[f][i].Attributes = variant(strings.Trim(value, " \t"))
	}
	return r.variants[f]
}

// matchVariants matches each value of an attribute that has several.
func (c *clause) matchVariants(variants []Request) outcome {
	t := tally{clause: c}
	for i := range variants {
		t.add(c.evaluateSent(&variants[i]))
	}
	return t.outcome()
}
