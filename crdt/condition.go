package crdt

import (
	"bytes"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// Bounds of a limit's conditions.
const (
	MaxConditions       = 32  // in When, and in Unless
	MaxConditionValues  = 64  // methods, hosts, paths, or values of one header
	MaxConditionHeaders = 16  // in one condition
	MaxConditionText    = 256 // bytes of a host, a path pattern or a header value
)

// Condition describes HTTP requests. A request matches if it matches every field that is set, and it matches a field if it matches one of its
// values. All lists are sorted and have no duplicates, so that equal conditions have equal encodings.
type Condition struct {
	Methods []string          // in upper case
	Hosts   []string          // in lower case, without a port; *.example.com stands for all subdomains
	Paths   []string          // percent-decoded patterns; * matches within a segment, and ** any number of segments
	Headers []HeaderCondition // sorted by name; all must match
}

// HeaderCondition is a requirement on one request header.
type HeaderCondition struct {
	Name   string   // in lower case
	Values []string // the header must equal one of them; none: it must be present and not empty
}

// Conditional reports whether the limit applies only to some requests.
func (d *Definition) Conditional() bool { return len(d.When) > 0 || len(d.Unless) > 0 }

// HasExtendedKey reports whether the key comes from a query parameter or a cookie, or is lower-cased. Nodes that read only the text format
// would count such a key differently.
func (d *Definition) HasExtendedKey() bool {
	for part := range strings.SplitSeq(d.Key, "+") {
		if _, place, named := strings.Cut(part, ":"); named {
			part = place
		}
		if strings.HasPrefix(part, "query=") || strings.HasPrefix(part, "cookie=") || strings.Contains(part, ",lower") {
			return true
		}
	}
	return false
}

var (
	methodText = regexp.MustCompile(`^[A-Z][A-Z_-]{0,31}$`)
	hostText   = regexp.MustCompile(`^((\*\.)?[a-z0-9_-]+(\.[a-z0-9_-]+)*|\[[0-9a-f:.]+\])$`)
	headerText = regexp.MustCompile(`^[a-z0-9_-]{1,64}$`)
)

// CheckMethod returns an error unless text is valid in Condition.Methods.
func CheckMethod(text string) error {
	if !methodText.MatchString(text) {
		return errors.New("use one HTTP method, such as `POST`, or a list, such as `[PUT, POST]`")
	}
	return nil
}

// CheckHost returns an error unless text is valid in Condition.Hosts.
func CheckHost(text string) error {
	if len(text) > MaxConditionText || !hostText.MatchString(text) {
		return errors.New("use an ASCII host name without a scheme or port, such as `api.example.com`, or `\"*.example.com\"` for all subdomains")
	}
	return nil
}

// CheckPath returns an error unless text is valid in Condition.Paths.
func CheckPath(text string) error {
	switch {
	case !strings.HasPrefix(text, "/"):
		return errors.New("use a pattern that starts with a slash, such as `/login` or `/api/**`")
	case !isPrintable(text):
		return fmt.Errorf("use at most %d bytes of UTF-8 without control characters", MaxConditionText)
	case text == "/":
		return nil
	}
	for segment := range strings.SplitSeq(text[1:], "/") {
		switch {
		case segment == "" || segment == "." || segment == "..":
			return errors.New("remove the empty, `.` and `..` segments")
		case segment != "**" && strings.Contains(segment, "**"):
			return errors.New("** must be a whole segment, as in `/api/**`; within a segment, use one *, as in `/api/v*`")
		}
	}
	return nil
}

// CheckHeaderValue returns an error unless text is valid in HeaderCondition.Values.
func CheckHeaderValue(text string) error {
	if text == "" || text != strings.TrimSpace(text) || !isPrintable(text) {
		return fmt.Errorf("use 1 to %d bytes without control characters", MaxConditionText)
	}
	return nil
}

func isPrintable(text string) bool {
	return len(text) <= MaxConditionText && utf8.ValidString(text) && !strings.ContainsFunc(text, unicode.IsControl)
}

// checkConditions validates When and Unless.
func (d *Definition) checkConditions() error {
	if len(d.When) > MaxConditions || len(d.Unless) > MaxConditions {
		return fmt.Errorf("when and unless can have at most %d conditions each", MaxConditions)
	}
	if d.PlanEntry && d.Conditional() {
		return errors.New("a plan cannot have conditions")
	}
	for _, c := range slices.Concat(d.When, d.Unless) {
		if err := c.check(); err != nil {
			return fmt.Errorf("invalid condition: %w", err)
		}
	}
	return nil
}

func (c *Condition) check() error {
	switch {
	case len(c.Methods)+len(c.Hosts)+len(c.Paths)+len(c.Headers) == 0:
		return errors.New("it is empty")
	case len(c.Headers) > MaxConditionHeaders:
		return fmt.Errorf("it has more than %d headers", MaxConditionHeaders)
	}
	for i, h := range c.Headers {
		if !headerText.MatchString(h.Name) || i > 0 && c.Headers[i-1].Name >= h.Name {
			return fmt.Errorf("header %.64q: names must be valid, in lower case, sorted and unique", h.Name)
		}
		if err := checkValues(h.Values, CheckHeaderValue); err != nil {
			return err
		}
	}
	return errors.Join(checkValues(c.Methods, CheckMethod), checkValues(c.Hosts, CheckHost), checkValues(c.Paths, CheckPath))
}

func checkValues(values []string, check func(string) error) error {
	if len(values) > MaxConditionValues {
		return fmt.Errorf("a list has more than %d values", MaxConditionValues)
	}
	for i, value := range values {
		if err := check(value); err != nil {
			return fmt.Errorf("%.64q: %w", value, err)
		}
		if i > 0 && values[i-1] >= value {
			return fmt.Errorf("%.64q: lists must be sorted and have no duplicates", value)
		}
	}
	return nil
}

// encodeConditions returns the value of the setting When or Unless, in msgpack, or nil if there are no conditions:
//
//	conditions: [condition…]
//	condition:  [[method…], [host…], [path…], [header…]]
//	header:     [name, [value…]]
func encodeConditions(conditions []Condition) []byte {
	if len(conditions) == 0 {
		return nil
	}
	var buf bytes.Buffer
	e := msgpack.NewEncoder(&buf)
	list := func(values []string) {
		e.EncodeArrayLen(len(values))
		for _, value := range values {
			e.EncodeString(value)
		}
	}
	e.EncodeArrayLen(len(conditions))
	for _, c := range conditions {
		e.EncodeArrayLen(4)
		list(c.Methods)
		list(c.Hosts)
		list(c.Paths)
		e.EncodeArrayLen(len(c.Headers))
		for _, h := range c.Headers {
			e.EncodeArrayLen(2)
			e.EncodeString(h.Name)
			list(h.Values)
		}
	}
	return buf.Bytes()
}

// decodeConditions is the reverse of encodeConditions. It returns nil for a malformed value.
func decodeConditions(b []byte) (conditions []Condition) {
	r := wire.NewReader(b)
	list := func() (values []string) {
		for n := r.Array(MaxConditionValues); n > 0 && r.Err() == nil; n-- {
			values = append(values, string(r.String(1, MaxConditionText)))
		}
		return values
	}
	for n := r.Array(MaxConditions); n > 0 && r.Err() == nil; n-- {
		r.Tuple(4)
		c := Condition{Methods: list(), Hosts: list(), Paths: list()}
		for n := r.Array(MaxConditionHeaders); n > 0 && r.Err() == nil; n-- {
			r.Tuple(2)
			c.Headers = append(c.Headers, HeaderCondition{Name: string(r.String(1, MaxName)), Values: list()})
		}
		conditions = append(conditions, c)
	}
	if r.Err() != nil {
		return nil
	}
	return conditions
}
