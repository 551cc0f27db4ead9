package caller

import (
	"cmp"
	"errors"
	"net/netip"
	"slices"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit/match"
	"github.com/openclaw/edge/node/internal/request/key"
)

// A browser sends a cookie several times if it was set for several domains or paths. Applications
// differ in which value they read, so the request is counted under each value.
const (
	maxCookieValues = 4
	maxKeys         = 8 // combinations of values, for a limit that is keyed by several cookies
)

var errSeveralValues = errors.New("a cookie has several values")

// distinctCookies returns the values of a cookie in sorted order, without empty and repeated ones.
// The result may use the memory of the slice room.
func (r *Request) distinctCookies(room []string, name string) []string {
	values := r.cookie(room, name)
	if len(values) < 2 {
		return values
	}
	values = slices.DeleteFunc(slices.Clone(values), func(value string) bool { return value == "" })
	slices.Sort(values)
	return slices.Compact(values)
}

// severalKeys returns a *key.SeveralError with each combination of the parts' values, or else the
// reason to reject the request.
func (r *Request) severalKeys(parts []key.Part, trusts func(netip.Addr) bool) error {
	several := &key.SeveralError{Values: [][]string{nil}}
	for i := range parts {
		value, err := r.value(&parts[i], trusts, nil)
		values := []string{value}
		if errors.Is(err, errSeveralValues) {
			values = r.distinctCookies(nil, parts[i].Field)
			several.Refusal = api.Refuse("the cookie %s has %d different values; send only one", parts[i].Field, len(values))
		} else if err != nil {
			return err
		}
		if len(values) > maxCookieValues || len(values)*len(several.Values) > maxKeys {
			return several.Refusal
		}
		var longer [][]string
		for _, earlier := range several.Values {
			for _, value := range values {
				longer = append(longer, append(slices.Clone(earlier), value))
			}
		}
		several.Values = longer
	}
	return several
}

// irregularCookie returns a value that an application may read for the cookie from an irregular
// spelling, such as SID=x or sid[]=x, or nil. Such a spelling can match a limit's condition, so it
// must also yield a key.
func (r *Request) irregularCookie(name string) []string {
	headers, described := r.Attribute(api.AttrRaw + api.AttrCookie + name)
	if !described {
		headers, _ = r.Header("Cookie")
	}
	values := match.IrregularCookies(headers, name)
	if len(values) == 0 {
		return nil
	}
	return []string{cmp.Or(cmp.Or(values...), api.NoValue)} // sid[]= is a list, which is not empty
}
