package httpapi

import (
	"cmp"
	"net/http"
	"net/url"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// A settlement or a renewal that is rejected counts nothing, although the work has been done. These
// routes therefore read the fields that they know, and report the others as ignored.

// bodyRules says what a route reads from a body.
type bodyRules struct {
	route   string
	known   []string
	amounts [][]string // the query supplies all amounts if it contains one name from each list
	check   func(decision.Args) error
	ignored ignoredNames // parameters of the query that have no effect
}

// wholeBody stands for content without a name in X-RateLimit-Ignored.
const wholeBody = "(body)"

// ignoredNames collects up to 16 distinct names of parameters that had no effect.
type ignoredNames []string

func (names *ignoredNames) add(name string) {
	if len(*names) < 16 && !slices.Contains(*names, name) {
		*names = append(*names, name)
	}
}

// addBody returns the query's parameters with the known fields of the body. The query wins where
// both have a name. A malformed body or an invalid known field is an error unless the query gives
// the amount, because the request could be undercounted.
func (s *API) addBody(w http.ResponseWriter, body received, query decision.Args, rules bodyRules) (decision.Args, error) {
	if body.err != nil {
		return nil, body.err
	}
	args, ignored := slices.Clone(query), rules.ignored
	ignore := ignored.add
	var invalid error
	malformed := eachBodyField(body.contentType, body.data, func(f field) error {
		_, inQuery := query.Get(f.name)
		switch known := decision.HasName(rules.known, f.name); {
		case !known && f.bare:
			ignore(wholeBody)
		case !known || inQuery:
			ignore(f.name)
		default:
			if f.invalid == nil {
				f.invalid = args.Add(f.name, f.value)
			}
			if f.invalid != nil {
				invalid = cmp.Or(invalid, unreadable(f.invalid, badBody))
				ignore(f.name)
			}
		}
		return nil
	})
	if malformed != nil {
		ignore(wholeBody)
	}
	if len(args) > len(query) {
		if err := rules.check(args); err != nil {
			for _, a := range args[len(query):] {
				ignore(a.Name)
			}
			args, invalid = query, cmp.Or(invalid, err)
		}
	}
	if err := cmp.Or(malformed, invalid); err != nil && !givesAmounts(query, rules.amounts) {
		return nil, err
	}
	s.reportIgnored(w, rules.route, ignored)
	return args, nil
}

func givesAmounts(query decision.Args, amounts [][]string) bool {
	for _, names := range amounts {
		if !slices.ContainsFunc(query, func(a decision.Arg) bool { return decision.HasName(names, a.Name) }) {
			return false
		}
	}
	return true
}

// reportIgnored adds parameters that had no effect to a response header, and counts the request once.
func (s *API) reportIgnored(w http.ResponseWriter, route string, names []string) {
	if len(names) == 0 {
		return
	}
	shown := make([]string, len(names))
	for i := range shown {
		if shown[i] = names[i]; shown[i] != wholeBody {
			shown[i] = url.QueryEscape(shown[i][:min(len(shown[i]), 64)])
		}
	}
	earlier := w.Header()[api.HeaderIgnored] //nolint:staticcheck // it is set below in this spelling
	w.Header()[api.HeaderIgnored] = []string{strings.Join(slices.Concat(earlier, shown), ", ")}
	if earlier == nil {
		s.ignored.WithLabelValues(route).Inc()
	}
}
