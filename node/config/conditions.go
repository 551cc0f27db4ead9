package config

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// conditionSchema is one entry of when or unless. Its fields keep their nodes, so that an empty field can be told from an absent one.
type conditionSchema struct {
	position
	Method lenient[valueList]    `yaml:"method" items:"1..64" doc:"HTTP method. 'GET' does not include 'HEAD'."`
	Host   lenient[valueList]    `yaml:"host" items:"1..64" doc:"Host name without a port. '*.example.com' matches all subdomains, and must be quoted."`
	Path   lenient[valueList]    `yaml:"path" items:"1..64" doc:"Path pattern of up to 256 bytes. '*' matches any text within a segment, and '**' any number of segments."`
	Header lenient[headerSchema] `yaml:"header" doc:"Up to 16 request headers, all of which must match. A name or a list of names requires a value that is not empty. A mapping such as '{X-Tier: free, X-Region: [eu, us]}' requires one of the given values."`
}

type valueList = oneOrMore[at[string]]

// headerSchema stands for the two forms of header: a valueList of names, or a mapping from names to valueLists.
type headerSchema struct{}

// conditions reads when or unless.
func (r *reader) conditions(setting *lenient[oneOrMore[conditionSchema]], path string) (all []crdt.Condition) {
	if !setting.isSet() {
		return nil
	}
	before := len(r.problems)
	list := setting.decode(r, path)
	switch {
	case len(r.problems) > before:
		return nil
	case len(list) == 0:
		r.fail(setting.pos(), "%s: empty; add a condition, such as `{path: /login}`", path)
	case len(list) > crdt.MaxConditions:
		r.fail(setting.pos(), "%s: has %d conditions; the maximum is %d", path, len(list), crdt.MaxConditions)
		return nil
	}
	for i := range list {
		at := path
		if len(list) > 1 {
			at = fmt.Sprintf("%s[%d]", path, i)
		}
		all = append(all, r.condition(&list[i], at))
	}
	return all
}

func (r *reader) condition(c *conditionSchema, path string) crdt.Condition {
	if !c.Method.isSet() && !c.Host.isSet() && !c.Path.isSet() && !c.Header.isSet() {
		r.fail(c.position, "%s: empty; add a method, host, path or header, as in `{path: /login}`", path)
	}
	return crdt.Condition{
		Methods: r.values(c.Method.node, path+".method", func(a at[string]) (string, error) {
			method := strings.ToUpper(a.value)
			return method, crdt.CheckMethod(method)
		}),
		Hosts: r.values(c.Host.node, path+".host", func(a at[string]) (string, error) {
			host := strings.TrimSuffix(strings.ToLower(a.value), ".")
			return host, crdt.CheckHost(host)
		}),
		Paths:   r.values(c.Path.node, path+".path", func(a at[string]) (string, error) { return r.pathPattern(a, path+".path") }),
		Headers: r.headerConditions(c.Header.node, path+".header"),
	}
}

// values reads a value or a list of values, and returns their canonical forms, sorted. n is nil if the file does not have the setting.
func (r *reader) values(n ast.Node, path string, canonical func(at[string]) (string, error)) (all []string) {
	if n == nil {
		return nil
	}
	setting := lenient[valueList]{n}
	before := len(r.problems)
	list := setting.decode(r, path)
	if len(r.problems) == before && (len(list) == 0 || len(list) > crdt.MaxConditionValues) {
		r.fail(setting.pos(), "%s: has %d values; use 1 to %d", path, len(list), crdt.MaxConditionValues)
		return nil
	}
	for _, a := range list {
		if !a.good {
			continue
		}
		value, err := canonical(a)
		if err != nil {
			r.fail(a.pos, "%s: invalid value %q; %v", path, a.value, err)
		}
		all = append(all, value)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// pathPattern returns a pattern decoded, and without empty segments.
func (r *reader) pathPattern(a at[string], path string) (string, error) {
	switch lower := strings.ToLower(a.value); {
	case !strings.HasPrefix(lower, "/"):
		return "", crdt.CheckPath(a.value)
	case strings.ContainsAny(lower, "?#"):
		return "", errors.New("a pattern matches only the path, so use one without a query or fragment, such as `/search`")
	case strings.Contains(lower, "%2f") || strings.Contains(lower, "%2a"):
		return "", errors.New("a pattern cannot contain an encoded slash or asterisk; use a wildcard, as in `/files/**`")
	}
	segments := strings.FieldsFunc(api.Unescape(a.value), func(r rune) bool { return r == '/' })
	pattern := "/" + strings.Join(segments, "/")
	if i := slices.IndexFunc(segments, func(s string) bool { return s[0] == ':' || s[0] == '{' }); i >= 0 {
		placeholder := segments[i]
		segments[i] = "*"
		r.warn(a.pos, "%s: %s matches only that exact text; to match any segment, use `/%s`", path, placeholder, strings.Join(segments, "/"))
	}
	return pattern, crdt.CheckPath(pattern)
}

func (r *reader) headerConditions(n ast.Node, path string) (all []crdt.HeaderCondition) {
	switch n.(type) {
	case nil:
		return nil
	case *ast.MappingNode, *ast.MappingValueNode:
		if all = r.headerValues(n, path); len(all) == 0 {
			r.fail(positionOf(n.GetToken()), "%s: empty; use a name, such as `X-User-ID`, or names with values, such as `{X-Tier: free}`", path)
		}
	default:
		for _, name := range r.values(n, path, conditionHeader) {
			all = append(all, crdt.HeaderCondition{Name: name})
		}
	}
	if len(all) > crdt.MaxConditionHeaders {
		r.fail(positionOf(n.GetToken()), "%s: has %d headers; the maximum is %d", path, len(all), crdt.MaxConditionHeaders)
	}
	return all
}

// headerValues reads the mapping form of header.
func (r *reader) headerValues(n ast.Node, path string) (all []crdt.HeaderCondition) {
	seen := map[string]bool{}
	for _, e := range (&lenient[mapping[lenient[valueList]]]{n}).decode(r, path) {
		name, err := conditionHeader(e.Name)
		if err != nil {
			r.fail(e.Name.pos, "%s: invalid name %q; %v", path, e.Name.value, err)
		} else if seen[name] {
			r.fail(e.Name.pos, "%s: %s appears twice; put its values in one list", path, e.Name.value)
		}
		seen[name] = true
		values := r.values(e.Value.node, join(path, e.Name.value), func(a at[string]) (string, error) { return a.value, crdt.CheckHeaderValue(a.value) })
		all = append(all, crdt.HeaderCondition{Name: name, Values: values})
	}
	slices.SortFunc(all, func(a, b crdt.HeaderCondition) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

// conditionHeader returns a header's name in lower case.
func conditionHeader(a at[string]) (string, error) {
	name := strings.ToLower(a.value)
	switch {
	case !headerName.MatchString(a.value):
		return name, errors.New("use 1 to 64 letters, digits, dashes or underscores, such as `X-User-ID`")
	case name == "host":
		return name, errors.New("use the field host instead of a header")
	}
	return name, nil
}
