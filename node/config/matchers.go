package config

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/crdt"
)

// matcherSchema stands for the two forms of a value in a condition: a string, or an expressionSchema.
type matcherSchema struct{}

type matcherList = oneOrMore[lenient[matcherSchema]]

type expressionSchema struct {
	Matches lenient[valueList] `yaml:"matches" required:"true" items:"1..64" doc:"Go regular expression of up to 512 bytes. It matches any part of the text, unless it is anchored with '^' and '$'."`
}

// matchers is like values, for a setting that also accepts regular expressions. It returns the
// literal values and the expressions, both sorted.
func (r *reader) matchers(n ast.Node, path string, canonical func(at[string]) (string, error)) (values, expressions []string) {
	if n == nil {
		return nil, nil
	}
	setting := lenient[matcherList]{n}
	before := len(r.problems)
	list := setting.decode(r, path)
	if len(r.problems) == before && (len(list) == 0 || len(list) > crdt.MaxConditionValues) {
		r.fail(setting.pos(), "%s: has %d values; use 1 to %d", path, len(list), crdt.MaxConditionValues)
		return nil, nil
	}
	for i, item := range list {
		if !item.isSet() {
			continue
		}
		itemPath := path
		if n.Type() == ast.SequenceType {
			itemPath = fmt.Sprintf("%s[%d]", path, i)
		}
		var a at[string]
		switch err := a.read(item.node); {
		case err == nil:
			value, err := canonical(a)
			if err != nil {
				r.fail(a.pos, "%s: invalid value %q; %v%s", path, a.value, err, expressionHint(a.value))
			}
			values = append(values, value)
		case item.node.Type() == ast.MappingType || item.node.Type() == ast.MappingValueType:
			expressions = append(expressions, r.expressions(item.node, itemPath)...)
		default:
			r.fail(a.pos, "%s: %v", itemPath, err)
		}
	}
	slices.Sort(values)
	slices.Sort(expressions)
	if expressions = slices.Compact(expressions); len(expressions) > crdt.MaxConditionValues {
		r.fail(setting.pos(), "%s: has %d regular expressions; the maximum is %d", path, len(expressions), crdt.MaxConditionValues)
	}
	return slices.Compact(values), expressions
}

// expressions reads an expressionSchema.
func (r *reader) expressions(n ast.Node, path string) []string {
	setting := lenient[expressionSchema]{n}
	before := len(r.problems)
	matches := setting.decode(r, path).Matches
	if len(r.problems) == before && !matches.isSet() {
		r.fail(setting.pos(), "%s: empty; use a value, or a regular expression, as in `{matches: '^a'}`", path)
	}
	return r.values(matches.node, path+".matches", func(a at[string]) (string, error) {
		source := strings.TrimRight(a.text, "\n") // spaces are significant
		return source, crdt.CheckExpression(source)
	})
}

var (
	// regexpSyntax matches syntax that is common in regular expressions, but rare in literal values
	// and paths.
	regexpSyntax = regexp.MustCompile(`^\^|^~\*? |\w\$$|[)*+]\$$|\(\?[a-z:]|\([^()]*\|[^()]*\)|\.\+|\\[.dwsb]|\[\^|\[[^\]]*(a-z|A-Z|a-f|0-9)[^\]]*\]|^matches:`)
	alternation  = regexp.MustCompile(`^[A-Za-z -]+(\|[A-Za-z -]+)+$`)
	braces       = regexp.MustCompile(`\{[^{}]*,[^{}]*\}`)
	mediaRange   = regexp.MustCompile(`(?i)(^|[ ,])(\*|application|audio|font|image|message|model|multipart|text|video)/\*`)
	placeholder  = regexp.MustCompile(`^(:|\{[^,]*$|<.+>$|\[[.\w]+\]$)`) // a path parameter in the syntax of a router
)

// valueLooksLikePattern reports whether the value of a header, query parameter or cookie was
// probably not meant literally.
func valueLooksLikePattern(f namedField, name, value string) bool {
	headerAllowsAsterisk := name == "accept-encoding" || name == "accept-language" || name == "accept-charset" || strings.HasPrefix(name, "if-")
	literalAsterisk := f.kind == "query" && value == "*" || f.kind == "header" && headerAllowsAsterisk
	return !literalAsterisk && strings.Contains(mediaRange.ReplaceAllString(value, ""), "*") ||
		regexpSyntax.MatchString(value) || alternation.MatchString(value)
}

// pathLooksLikeExpression reports whether a path pattern contains regular expression syntax, which
// patterns do not support. It returns false for /login.* and /**/.*, which are plausible patterns.
func pathLooksLikeExpression(pattern string) bool {
	dotStar := strings.Contains(strings.ReplaceAll(pattern, "/**/.*", "")+"/", "/.*/") || strings.Contains(pattern, "(.*)")
	hasAlternatives := strings.Contains(pattern, "|") || braces.MatchString(pattern)
	return dotStar || hasAlternatives || regexpSyntax.MatchString(pattern)
}

// rejectPattern reports a value that looks like the regular expression suggestion. The parameter
// literal is an unambiguous way to write the value.
func (r *reader) rejectPattern(a at[string], path, suggestion, literal string) {
	if crdt.CheckExpression(suggestion) != nil || strings.HasPrefix(a.value, "matches:") || strings.HasPrefix(a.value, "~") {
		suggestion = "REGEXP"
	}
	r.fail(a.pos, "%s: %q looks like a pattern, but is not read as one; for a regular expression, use `%s`, and for that exact text, `%s`",
		path, a.value, expressionText(suggestion), literal)
}

// expressionText returns a regular expression as a condition has it in YAML.
func expressionText(source string) string {
	return "{matches: '" + strings.ReplaceAll(source, "'", "''") + "'}"
}

// valueExpression returns the regular expression that a value was probably meant as.
func valueExpression(value string) string {
	if regexpSyntax.MatchString(value) || alternation.MatchString(value) || strings.Contains(value, ".*") {
		return value
	}
	if value == "*" {
		return "."
	}
	anchored := "^" + strings.ReplaceAll(regexp.QuoteMeta(value), `\*`, ".*") + "$"
	return strings.TrimSuffix(strings.TrimPrefix(anchored, "^.*"), ".*$")
}

// pathExpression returns the regular expression that a path pattern was probably meant as.
func pathExpression(pattern string) string {
	if braces.MatchString(pattern) && !regexpSyntax.MatchString(pattern) {
		pattern = strings.NewReplacer("/**", "(/.*)?", "*", "[^/]*", ".", `\.`, "{", "(", ",", "|", "}", ")").Replace(pattern)
	}
	if strings.Contains(pattern, "|") && !strings.Contains(pattern, "(") {
		pattern = "(" + strings.TrimSuffix(pattern, "$") + ")" // the anchors must apply to every alternative
	}
	return "^" + strings.TrimSuffix(pattern, "$") + "$"
}

// expressionHint returns an addition to the error about an invalid value.
func expressionHint(value string) string {
	if regexpSyntax.MatchString(value) {
		return ". For a regular expression, use `{matches: 'REGEXP'}`"
	}
	return ""
}
