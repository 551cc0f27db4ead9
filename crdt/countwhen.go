package crdt

import (
	"errors"
	"regexp"
	"slices"
	"strconv"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// CountWhen selects the requests that a limit counts, among those that it applies to. Each counts 1.
// Without DeniedBy and Statuses, a request counts when it is allowed. The lists are sorted and have
// no duplicates.
type CountWhen struct {
	Condition Condition // may be empty if one of the lists is not
	DeniedBy  []string  // a request counts when its key has used up one of these limits
	Statuses  []string  // a request counts when its response is reported with one of these, such as 404 or 4xx
}

var statusText = regexp.MustCompile(`^[1-5](xx|[0-9][0-9])$`)

// CheckStatus returns an error unless text is valid in CountWhen.Statuses.
func CheckStatus(text string) error {
	switch {
	case !statusText.MatchString(text):
		return errors.New("use a status, such as `404`, or a class, such as `4xx`")
	case text == "429":
		return errors.New("a ban would count its own denials; use denied_by to count those of another limit")
	}
	return nil
}

// HasStatus reports whether a response with a status counts. The class 4xx excludes 429, and the
// 499 that nginx logs when a client leaves.
func (c *CountWhen) HasStatus(status int) bool {
	if status < 100 || status > 599 {
		return false
	}
	text := strconv.AppendInt(make([]byte, 0, 3), int64(status), 10)
	hasClass := status != 429 && status != 499
	return slices.ContainsFunc(c.Statuses, func(s string) bool {
		return s == string(text) || hasClass && s[0] == text[0] && s[1] == 'x'
	})
}

// conditions returns the condition as a list, which is empty if the condition is.
func (c *CountWhen) conditions() []Condition {
	if c == nil || c.Condition.isEmpty() {
		return nil
	}
	return []Condition{c.Condition}
}

// AllConditions returns all conditions of a limit: those of When, Unless and CountWhen.
func (d *Definition) AllConditions() []Condition {
	return slices.Concat(d.When, d.Unless, d.CountWhen.conditions())
}

func (d *Definition) checkCountWhen() error {
	c, isMeasured := d.CountWhen, d.InFlight || d.Amount != "" || d.MaxRate != Rate{}
	switch {
	case c == nil:
		return nil
	case c.conditions() == nil && len(c.DeniedBy)+len(c.Statuses) == 0:
		return errors.New("count_when is empty")
	case len(c.DeniedBy) > 0 && len(c.Statuses) > 0:
		return errors.New("count_when cannot have both denied_by and status")
	case d.Strict || d.Backup != nil || isMeasured:
		return errors.New("count_when cannot be combined with strict, in_flight, counts, sized_by or backup")
	case d.Capacity == 0 || d.PlanEntry:
		return errors.New("count_when needs a limit with a capacity above 0")
	}
	anyName := func(string) error { return nil }
	return errors.Join(checkValues(c.Statuses, CheckStatus), checkValues(c.DeniedBy, anyName), CheckExpressionTotal(c.conditions()))
}

// encode returns nil for nil, and otherwise this msgpack value:
//
//	[conditions, [limit…], [status…]]
//
// conditions is a bin with a list of at most one condition, in the identity format of
// conditionformat.go.
func (c *CountWhen) encode() []byte {
	if c == nil {
		return nil
	}
	fields := []any{identityConditions.encodeAny(c.conditions()), append([]string{}, c.DeniedBy...), append([]string{}, c.Statuses...)}
	b, _ := msgpack.Marshal(fields) // these types do not fail
	return b
}

// decodeCountWhen is the reverse of encode. It returns nil for a malformed value.
func decodeCountWhen(b []byte) *CountWhen {
	r := wire.NewReader(b)
	list := func() (values []string) {
		for n := r.Array(MaxConditionValues); n > 0 && r.Err() == nil; n-- {
			values = append(values, string(r.String(1, MaxName)))
		}
		return values
	}
	r.Tuple(3)
	conditions := identityConditions.decode(r.Bytes(maxSetBytes))
	c := &CountWhen{DeniedBy: list(), Statuses: list()}
	if len(conditions) > 0 {
		c.Condition = conditions[0]
	}
	if r.Err() != nil {
		return nil
	}
	return c
}
