package crdt

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"slices"
	"strings"
	"unicode"
)

// Bounds of the regular expressions in conditions. The time to match one is at most proportional to
// its size times the length of the text.
const (
	maxExpressionText  = 512    // bytes of source
	maxExpressionSize  = 1000   // size of one expression, as counted by sizeOf
	maxExpressionTotal = 10_000 // total size of the expressions in When, and separately in Unless
)

// CheckExpression returns an error unless source is valid as a regular expression in a Condition.
func CheckExpression(source string) error {
	_, err := expressionSize(source)
	return err
}

// CheckExpressionTotal returns an error if one of the regular expressions in When or Unless is
// invalid, or if they are too large together.
func CheckExpressionTotal(conditions []Condition) error {
	var sources []string
	for _, c := range conditions {
		sources = append(append(sources, c.HostExpressions...), c.PathExpressions...)
		for _, h := range slices.Concat(c.Headers, c.Query, c.Cookies, c.Claims) {
			sources = append(sources, h.Expressions...)
		}
	}
	total := 0
	for _, source := range sources {
		size, err := expressionSize(source)
		if err != nil {
			return err
		}
		total += size
		if total > maxExpressionTotal {
			return fmt.Errorf("the regular expressions have more than %d elements together; use fewer, or lower their repetition counts", maxExpressionTotal)
		}
	}
	return nil
}

func expressionSize(source string) (int, error) {
	switch {
	case source == "" || len(source) > maxExpressionText:
		return 0, fmt.Errorf("use 1 to %d bytes; a list can have several expressions", maxExpressionText)
	case strings.ContainsFunc(source, unicode.IsControl):
		return 0, errors.New("it contains a control character; in YAML, put an expression with backslashes in single quotes")
	}
	re, err := syntax.Parse(source, syntax.Perl)
	var problem *syntax.Error
	if errors.As(err, &problem) {
		return 0, fmt.Errorf("%s in %.64q; use Go syntax, which has no lookaround or backreferences, and `.*` for any text", problem.Code, problem.Expr)
	} else if err != nil {
		return 0, err
	}
	size := sizeOf(re)
	if size > maxExpressionSize {
		return 0, fmt.Errorf("it has more than %d elements with its repetitions written out; lower their counts, or use + or *", maxExpressionSize)
	}
	return size, nil
}

// sizeOf counts the characters, classes and operators of an expression with its repetitions written
// out. That is about the number of its compiled instructions, but does not depend on the compiler,
// so a stored expression stays valid. The parser limits nested repetitions to a product of 1000, so
// the count cannot overflow.
func sizeOf(re *syntax.Regexp) int {
	size := 0
	for _, sub := range re.Sub {
		size += sizeOf(sub)
	}
	switch re.Op {
	case syntax.OpLiteral:
		return len(re.Rune)
	case syntax.OpConcat:
		return size
	case syntax.OpAlternate:
		return size + len(re.Sub) - 1
	case syntax.OpCapture:
		return size + 2
	case syntax.OpRepeat:
		return size*max(re.Min, re.Max, 1) + max(re.Max-re.Min, 1)
	}
	return size + 1
}
