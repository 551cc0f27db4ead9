package config

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// conditionSchema is one entry of when or unless. Its fields keep their nodes, so that an empty
// field can be told from an absent one.
type conditionSchema struct {
	position
	Method lenient[valueList]    `yaml:"method" items:"1..64" doc:"HTTP method. 'GET' does not include 'HEAD'."`
	Host   lenient[matcherList]  `yaml:"host" items:"1..64" doc:"Host name without a port. '*.example.com' matches all subdomains, and must be quoted. '{matches: REGEXP}' takes a Go regular expression of up to 512 bytes."`
	Path   lenient[matcherList]  `yaml:"path" items:"1..64" doc:"Path pattern of up to 256 bytes. '*' matches any text within a segment, and '**' any number of segments. '{matches: REGEXP}' takes a Go regular expression of up to 512 bytes."`
	Header lenient[headerSchema] `yaml:"header" doc:"Up to 16 request headers, all of which must match. A name or a list of names requires a value that is not empty. A mapping such as '{X-Tier: free, X-Region: [eu, us]}' requires one of the given values, each of which may be '{matches: REGEXP}'."`
	Query  lenient[headerSchema] `yaml:"query" doc:"Up to 16 query parameters, all of which must match. It has the forms of 'header'."`
	Cookie lenient[headerSchema] `yaml:"cookie" doc:"Up to 16 cookies, all of which must match. It has the forms of 'header'."`
	Claim  lenient[headerSchema] `yaml:"claim" doc:"Up to 16 claims of the request's token, all of which must match. It has the forms of 'header', and a name that starts with '/' is a JSON Pointer. A list matches if any element does. Requires 'jwt'."`
	IP     lenient[valueList]    `yaml:"ip" items:"1..4000" doc:"IP addresses, CIDR ranges and [lists](#networks), one of which must contain the client's address. A limit can have 4000."`
}

type valueList = oneOrMore[at[string]]

// headerSchema stands for the two forms of header, query and cookie: a valueList of names, or a
// mapping from names to matcherLists.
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
		r.checkExpressions(&all[i], list[i].position, at, strings.HasSuffix(path, "unless"))
	}
	if len(r.problems) == before {
		if err := crdt.CheckExpressionTotal(all); err != nil {
			r.fail(setting.pos(), "%s: %v", path, err)
		}
	}
	return all
}

func (c *conditionSchema) isEmpty() bool {
	fields := []ast.Node{c.Method.node, c.Host.node, c.Path.node, c.Header.node, c.Query.node, c.Cookie.node, c.Claim.node, c.IP.node}
	return !slices.ContainsFunc(fields, func(n ast.Node) bool { return n != nil })
}

func (r *reader) condition(c *conditionSchema, path string) (out crdt.Condition) {
	if c.isEmpty() {
		r.fail(c.position, "%s: empty; add a method, host, path, header, query, cookie, claim or ip, as in `{path: /login}`", path)
	}
	out.Methods = r.values(c.Method.node, path+".method", func(a at[string]) (string, error) {
		method := strings.ToUpper(a.value)
		r.checkMethod(a.pos, method, path+".method")
		return method, crdt.CheckMethod(method)
	})
	out.Hosts, out.HostExpressions = r.matchers(c.Host.node, path+".host", func(a at[string]) (string, error) {
		host := strings.TrimSuffix(strings.ToLower(a.value), ".")
		return host, crdt.CheckHost(host)
	})
	out.Paths, out.PathExpressions = r.matchers(c.Path.node, path+".path", func(a at[string]) (string, error) { return r.pathPattern(a, path+".path") })
	out.Headers = r.namedConditions(c.Header.node, headerField, path)
	out.Query = r.namedConditions(c.Query.node, queryField, path)
	out.Cookies = r.namedConditions(c.Cookie.node, cookieField, path)
	out.Claims = r.namedConditions(c.Claim.node, claimField, path)
	out.Networks = r.conditionNetworks(c.IP.node, path+".ip")
	return out
}

// values reads a value or a list of values, and returns their canonical forms, sorted. n is nil if
// the file does not have the setting.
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

// pathSeparator matches the end of a path and the start of the next, in a list that lacks its
// brackets or its commas.
var pathSeparator = regexp.MustCompile(`[,;\s]+/|,\s+`)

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
	r.checkPathSyntax(a, path)
	return pattern, crdt.CheckPath(pattern)
}

// pathSyntax matches the characters that make a path look like a list, a route or an expression.
var pathSyntax = regexp.MustCompile(`[:{}<>\[\]()|,;\s$\\+]|\.\*`)

// checkPathSyntax rejects a pattern that uses the syntax of another program. It reads the pattern as
// it is written, so percent-encoding states that a character is meant literally.
func (r *reader) checkPathSyntax(a at[string], path string) {
	literal := pathSyntax.ReplaceAllStringFunc(a.value, func(text string) string { return fmt.Sprintf("%%%02X%s", text[0], text[1:]) })
	segments := strings.Split(a.value, "/")
	switch i := slices.IndexFunc(segments, placeholder.MatchString); {
	case pathSeparator.MatchString(a.value):
		r.fail(a.pos, "%s: %q is read as one path; for several, write `[%s]`, and for that exact text, `%s`",
			path, a.value, pathSeparator.ReplaceAllString(a.value, ", /"), literal)
	case i >= 0:
		written := segments[i]
		for j, segment := range segments {
			if placeholder.MatchString(segment) {
				segments[j] = "*"
			}
		}
		r.fail(a.pos, "%s: %s matches only that exact text; to match any segment, use `%s`, and for that text, `%s`",
			path, written, strings.Join(segments, "/"), literal)
	case pathLooksLikeExpression(a.value):
		r.rejectPattern(a, path, pathExpression(api.Unescape(a.value)), literal)
	}
}

// namedField is header, query, cookie or claim.
type namedField struct {
	kind, plural       string
	example, withValue string
	canonical          func(at[string]) (string, error) // validates and normalizes a name
}

var (
	headerField = namedField{"header", "headers", "X-User-ID", "{X-Tier: free}", conditionHeader}
	queryField  = namedField{"query", "query parameters", "q", "{format: csv}", conditionParameter}
	cookieField = namedField{"cookie", "cookies", "session", "{tier: free}", conditionParameter}
	claimField  = namedField{"claim", "claims", "sub", "{tier: free}", conditionClaim}
)

func (r *reader) namedConditions(n ast.Node, f namedField, parent string) (all []crdt.HeaderCondition) {
	path := join(parent, f.kind)
	switch n.(type) {
	case nil:
		return nil
	case *ast.MappingNode, *ast.MappingValueNode:
		if all = r.namedValues(n, f, path); len(all) == 0 {
			r.fail(positionOf(n.GetToken()), "%s: empty; use a name, such as `%s`, or names with values, such as `%s`", path, f.example, f.withValue)
		}
	default:
		for _, name := range r.values(n, path, f.canonical) {
			all = append(all, crdt.HeaderCondition{Name: name})
		}
	}
	if len(all) > crdt.MaxConditionHeaders {
		r.fail(positionOf(n.GetToken()), "%s: has %d %s; the maximum is %d", path, len(all), f.plural, crdt.MaxConditionHeaders)
	}
	return all
}

// namedValues reads the mapping form of header, query or cookie.
func (r *reader) namedValues(n ast.Node, f namedField, path string) (all []crdt.HeaderCondition) {
	seen := map[string]bool{}
	for _, e := range (&lenient[mapping[lenient[matcherList]]]{n}).decode(r, path) {
		name, err := f.canonical(e.Name)
		if err != nil {
			r.fail(e.Name.pos, "%s: invalid name %q; %v", path, e.Name.value, err)
		} else if seen[name] {
			r.fail(e.Name.pos, "%s: %s appears twice; put its values in one list", path, e.Name.value)
		}
		seen[name] = true
		h, entryPath := crdt.HeaderCondition{Name: name}, join(path, e.Name.value)
		h.Values, h.Expressions = r.matchers(e.Value.node, entryPath, func(a at[string]) (string, error) {
			literal := expressionText("^" + regexp.QuoteMeta(a.value) + "$")
			if name == "matches" && (f.kind == "header" || valueLooksLikePattern(f, name, a.value)) {
				r.fail(a.pos, "%s: matches is read as a name here; write `{%s: {matches: 'REGEXP'}}`, or `{matches: %s}` if it is the name", entryPath, f.example, literal)
			} else if valueLooksLikePattern(f, name, a.value) {
				r.rejectPattern(a, entryPath, valueExpression(a.value), literal)
			}
			return a.value, crdt.CheckHeaderValue(a.value)
		})
		all = append(all, h)
	}
	slices.SortFunc(all, func(a, b crdt.HeaderCondition) int { return cmp.Compare(a.Name, b.Name) })
	return all
}

func conditionClaim(a at[string]) (string, error) { return a.value, crdt.CheckClaim(a.value) }

func conditionParameter(a at[string]) (string, error) {
	if !parameterName.MatchString(a.value) {
		return a.value, errors.New("use 1 to 64 letters, digits, dashes, underscores, dots or brackets, such as `user_id`")
	}
	return a.value, nil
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
