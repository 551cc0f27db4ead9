package crdt

import (
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// Bounds of a limit's conditions.
const (
	MaxConditions       = 32  // conditions in When, and separately in Unless
	MaxConditionValues  = 64  // methods, hosts, paths, or values of one header
	MaxConditionHeaders = 16  // headers in one condition; query parameters, cookies and claims each have the same bound
	MaxConditionText    = 256 // bytes of a host, a path pattern or a header value
)

// Condition describes HTTP requests. A request matches if it matches every field that is set, and
// it matches a field if it matches one of its values. All lists are sorted and have no duplicates,
// so that equal conditions have equal encodings.
type Condition struct {
	Methods []string          // in upper case
	Hosts   []string          // in lower case, without a port; *.example.com stands for all subdomains
	Paths   []string          // percent-decoded patterns; * matches within a segment, and ** any number of segments
	Headers []HeaderCondition // sorted by name; all must match
	Query   []HeaderCondition // like Headers, for query parameters
	Cookies []HeaderCondition // like Headers, for cookies

	HostExpressions []string // regular expressions, as further alternatives to Hosts
	PathExpressions []string // regular expressions, as further alternatives to Paths

	Claims   []HeaderCondition // like Headers, for the claims of a verified token; see CheckClaim
	Networks []netip.Prefix    // the client's address must be in one of them; normalized by DisjointNetworks
}

// HeaderCondition is a requirement on one request header, query parameter or cookie. The request's
// value must equal one of Values or match one of Expressions. If both are empty, any non-empty
// value matches.
type HeaderCondition struct {
	Name        string   // in lower case if it is a header
	Values      []string // exact values
	Expressions []string // regular expressions
}

// Conditional reports whether the limit applies only to some requests.
func (d *Definition) Conditional() bool { return len(d.When) > 0 || len(d.Unless) > 0 }

// HasExtendedKey reports whether the key comes from a query parameter or a cookie, or is
// lower-cased.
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

	parameterText = regexp.MustCompile(`^[A-Za-z0-9_][A-Za-z0-9_.\[\]-]{0,63}$`)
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

// CheckClaim returns an error unless text is valid as the name of a claim. A name that starts with
// a slash is a JSON Pointer.
func CheckClaim(text string) error {
	if CheckHeaderValue(text) != nil {
		return fmt.Errorf("use 1 to %d bytes without control characters, such as `sub`", MaxConditionText)
	}
	return nil
}

// ContainsAddress reports whether one of the condition's networks contains an address.
func (c *Condition) ContainsAddress(a netip.Addr) bool {
	return networks(c.Networks).contain(netip.PrefixFrom(a, a.BitLen()))
}

// checkConditions validates When and Unless.
func (d *Definition) checkConditions() error {
	if len(d.When) > MaxConditions || len(d.Unless) > MaxConditions {
		return fmt.Errorf("when and unless can have at most %d conditions each", MaxConditions)
	}
	if d.PlanEntry && d.Conditional() {
		return errors.New("a plan cannot have conditions")
	}
	count := 0
	for _, c := range d.AllConditions() {
		if err := c.check(); err != nil {
			return fmt.Errorf("invalid condition: %w", err)
		}
		count += len(c.Networks)
	}
	if count > MaxExempt {
		return fmt.Errorf("the conditions have %d networks together; the maximum is %d", count, MaxExempt)
	}
	return errors.Join(CheckExpressionTotal(d.When), CheckExpressionTotal(d.Unless), d.checkCountWhen())
}

func (c *Condition) isEmpty() bool {
	return len(c.Methods)+len(c.Hosts)+len(c.Paths)+len(c.Headers) == 0 && !c.extended() && !c.identifies()
}

func (c *Condition) check() error {
	if c.isEmpty() {
		return errors.New("it is empty")
	}
	return errors.Join(
		checkNamed("header", c.Headers, headerText.MatchString), checkNamed("query parameter", c.Query, parameterText.MatchString),
		checkNamed("cookie", c.Cookies, parameterText.MatchString), checkNamed("claim", c.Claims, isClaim), checkNetworks(c.Networks),
		checkValues(c.Methods, CheckMethod), checkValues(c.Hosts, CheckHost), checkValues(c.Paths, CheckPath),
		checkValues(c.HostExpressions, CheckExpression), checkValues(c.PathExpressions, CheckExpression))
}

func isClaim(name string) bool { return CheckClaim(name) == nil }

func checkNetworks(list []netip.Prefix) error {
	if slices.ContainsFunc(list, func(net netip.Prefix) bool { return !net.IsValid() }) || !slices.Equal(list, DisjointNetworks(list)) {
		return errors.New("networks must be valid, sorted and disjoint")
	}
	return nil
}

func checkNamed(kind string, all []HeaderCondition, isValid func(name string) bool) error {
	if len(all) > MaxConditionHeaders {
		return fmt.Errorf("it has more than %d %ss", MaxConditionHeaders, kind)
	}
	for i, h := range all {
		if !isValid(h.Name) || i > 0 && all[i-1].Name >= h.Name {
			return fmt.Errorf("%s %.64q: names must be valid, sorted and unique, and those of headers in lower case", kind, h.Name)
		}
		if err := errors.Join(checkValues(h.Values, CheckHeaderValue), checkValues(h.Expressions, CheckExpression)); err != nil {
			return err
		}
	}
	return nil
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
