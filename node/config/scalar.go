package config

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"reflect"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/units"
	"github.com/openclaw/edge/node/internal/settings/ratetext"
)

// at is a scalar value in the config file, with its position.
type at[T any] struct {
	value T
	pos   position
	tag   reflect.StructTag // the tag of the setting, which holds its range and enum
	text  string            // as written, with any white space around it
	set   bool              // the file has the field
	good  bool              // the value is valid; an invalid value has been reported already, and is not checked further
}

func (a at[T]) or(otherwise T) T {
	if a.good {
		return a.value
	}
	return otherwise
}

// scalar is a leaf of the schema. It is implemented by at[T] for the types that at.parse supports.
type scalar interface{ read(n ast.Node) error }

func (a *at[T]) constrain(tag reflect.StructTag) { a.tag = tag }

func (a *at[T]) read(n ast.Node) error {
	err := a.parse(n)
	a.pos = positionOf(n.GetToken())
	a.set = true
	a.good = err == nil
	return err
}

// keyword returns a copy of its argument with the value in lower case, because keywords are
// case-insensitive.
func keyword(a at[string]) at[string] {
	a.value = strings.ToLower(a.value)
	return a
}

var errNotPlain = errors.New("expected a single value: a string, a number, true or false")

// parse sets a.value from a YAML node. It parses numbers from their original text, so that a refill
// rate is never rounded to a float. It does not convert between types: an unquoted 42 is not a
// string, and "yes" is not a boolean.
func (a *at[T]) parse(n ast.Node) (err error) {
	text := n.GetToken().Value
	quoted := false
	number := false
	switch n := n.(type) {
	case *ast.NullNode:
		return errors.New("the value is missing")
	case *ast.StringNode:
		text, quoted = n.Value, true
	case *ast.LiteralNode:
		text, quoted = n.Value.Value, true
	case *ast.IntegerNode, *ast.FloatNode:
		number = true
	case *ast.BoolNode:
	case *ast.MappingNode: // inside {…}, the parser reads edge-1:7946 as a mapping, although YAML defines it as a string
		if len(n.Values) != 1 {
			return errNotPlain
		}
		key, value := n.Values[0].Key.GetToken(), n.Values[0].Value.GetToken()
		if value.Position.Column != key.Position.Column+len(key.Value)+1 {
			return errNotPlain
		}
		text, quoted = key.Value+":"+value.Value, true
	default:
		return errNotPlain
	}
	a.text, text = text, strings.TrimSpace(text)
	switch v := any(&a.value).(type) {
	case *string:
		if valid := enumOf(a.tag); len(valid) > 0 {
			*v, err = parseKeyword(text, valid)
			break
		}
		*v = text
		if !quoted {
			err = fmt.Errorf("expected a string, got %s; quote it: `%q`", text, text)
		}
	case *bool:
		if *v = strings.EqualFold(text, "true"); number || !*v && !strings.EqualFold(text, "false") {
			err = fmt.Errorf("invalid boolean %q; use `true` or `false`", text)
		}
	case *uint64:
		*v, err = parseInteger(text, a.tag)
	case *capacity:
		*v, err = parseCapacity(text, a.tag)
	case *time.Duration:
		*v, err = parseDuration(text, a.tag)
	case *crdt.Rate:
		*v, err = ratetext.Parse(text)
		if !errors.Is(err, units.ErrAmbiguous) && (err != nil || !quoted && !number) {
			err = fmt.Errorf("invalid rate %q; use tokens per second, such as `10`, or per unit or duration, such as `600/m` or `5/15m` (above 0 and at most %d per second)", text, crdt.MaxRate)
		}
	case *status:
		*v = status(strings.ToLower(text))
	case *percent:
		*v, err = parsePercent(text)
	case *crdt.Interval:
		if *v, err = crdt.ParseInterval(strings.ToLower(text)); err != nil {
			err = fmt.Errorf("invalid window %q; use %s, or a duration from 1s to 3650d in whole seconds, such as `15m`", text, alternatives(calendarWindows))
		}
	case *crdt.Policy:
		if text, err = parseKeyword(text, enumOf(a.tag)); err == nil {
			*v, err = crdt.ParsePolicy(text)
		}
	default:
		panic(fmt.Sprintf("config: no rule for %T", a.value))
	}
	return err
}

// parseKeyword returns the valid value that equals text, ignoring case.
func parseKeyword(text string, valid []string) (string, error) {
	if word := strings.ToLower(text); slices.Contains(valid, word) {
		return word, nil
	}
	return "", fmt.Errorf("invalid value %q; use %s", text, alternatives(valid))
}

// alternatives formats values as "`a`, `b` or `c`".
func alternatives(values []string) string {
	last := len(values) - 1
	if last == 0 {
		return "`" + values[0] + "`"
	}
	return "`" + strings.Join(values[:last], "`, `") + "` or `" + values[last] + "`"
}

// parseInteger reads an integer within the range of its setting.
func parseInteger(text string, tag reflect.StructTag) (uint64, error) {
	if thousands.MatchString(text) {
		return 0, fmt.Errorf("%q is ambiguous, because the dot may be a thousands separator; use digits only, such as `%s`",
			text, strings.Replace(text, ".", "", 1))
	}
	from, to, _ := boundsOf(tag, "range")
	low, _ := parseWhole(from)
	high, _ := parseWhole(to)
	n, ok := parseWhole(text)
	if !ok || n < low || n > high {
		return 0, fmt.Errorf("invalid value %q; use an integer from %d to %d", text, low, high)
	}
	return n, nil
}

// capacity is a number of tokens, or crdt.Unlimited.
type capacity crdt.Milli

func parseCapacity(text string, tag reflect.StructTag) (capacity, error) {
	if strings.EqualFold(text, "unlimited") {
		return capacity(crdt.Unlimited), nil
	}
	n, err := parseInteger(text, tag)
	if err != nil && !thousands.MatchString(text) {
		err = fmt.Errorf("invalid value %q; use an integer from 0 to %d, or the word unlimited", text, crdt.MaxUsed)
	}
	return capacity(crdt.Milli(n) * crdt.Token), err
}

// parseDuration reads a duration within the range of its setting.
func parseDuration(text string, tag reflect.StructTag) (time.Duration, error) {
	from, to, _ := boundsOf(tag, "range")
	low, _ := units.ParseDuration(from)
	high, _ := units.ParseDuration(to)
	d, err := time.ParseDuration(text)
	if err != nil {
		d, err = units.ParseDuration(text)
	}
	if err != nil || d < low || d > high {
		return 0, fmt.Errorf("invalid value %q; use a duration from %s to %s with the unit ms, s, m, h or d, such as `%s`",
			text, from, to, cmp.Or(tag.Get("default"), "1h"))
	}
	return d, nil
}

// months matches a duration whose unit means months in other programs. In
// 1H30M, the unit is plainly minutes.
var months = regexp.MustCompile(`^\s*([\d.]*) *M\s*$`)

// rejectMonths reports a duration or a window that looks like months. Other scalars are
// ignored.
func (r *reader) rejectMonths(s scalar, path string) {
	check := func(isValid bool, pos position, text, month string) {
		if found := months.FindStringSubmatch(text); isValid && found != nil {
			r.fail(pos, "%s: the M in %s means minutes, not months; write `%sm` for minutes, or `%s` for a month",
				path, strings.TrimSpace(text), found[1], month)
		}
	}
	switch a := s.(type) {
	case *at[time.Duration]:
		check(a.good, a.pos, a.text, "30d")
	case *at[crdt.Interval]:
		check(a.good, a.pos, a.text, "month")
	}
}

// thousands matches numbers such as 1.500, whose dot is a thousands separator in German or Spanish
// and a decimal point in English. It is applied only to integers, because templates do write rates
// such as 1.500.
var thousands = regexp.MustCompile(`^[1-9]\d{0,2}\.\d\d0$`)

// parseWhole reads a number as people and templates write it: 100, "100", 1_000_000, 5e+06, 10k.
func parseWhole(text string) (uint64, bool) {
	digits := strings.ReplaceAll(text, "_", "")
	if n, err := strconv.ParseUint(digits, 10, 64); err == nil {
		return n, true
	}
	times := 1.0
	if rest, ok := strings.CutSuffix(strings.ToLower(digits), "k"); ok {
		digits, times = rest, 1000
	}
	f, err := strconv.ParseFloat(digits, 64)
	f *= times
	return uint64(max(0, min(f, 1<<53))), err == nil && f >= 0 && f <= 1<<53 && f == math.Trunc(f)
}
