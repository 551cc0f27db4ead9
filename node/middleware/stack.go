package middleware

import (
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// Several middlewares may limit one request. Its response then lists the limits of all of them,
// each once.

var (
	listFields   = []string{api.HeaderPolicy, api.HeaderRateLimit, api.HeaderWarning, api.HeaderWarnedAt}
	legacyFields = []string{api.HeaderLegacyLimit, api.HeaderLegacyRemaining, api.HeaderLegacyReset} // they describe a single limit
)

// fields is a response header whose names are spelled as in package api, and not in canonical form.
type fields map[string][]string

// earlierFields returns the rate limit fields that other middleware has set, or nil.
func earlierFields(h http.Header) fields {
	if fields(h)[api.HeaderPolicy] == nil {
		return nil
	}
	earlier := fields{}
	for _, name := range slices.Concat(listFields, legacyFields) {
		earlier[name] = h[name]
	}
	return earlier
}

// mergeFields merges the fields of earlier middleware back into header, where a later take has
// overwritten them. The legacy fields describe one limit, so it keeps those of the limit with the
// fewest tokens left.
func mergeFields(header http.Header, earlier fields) {
	if earlier == nil {
		return
	}
	h := fields(header)
	for _, name := range listFields {
		if merged := mergeList(earlier[name], h[name]); merged != "" {
			h[name] = []string{merged}
		}
	}
	if was, now := earlier[api.HeaderLegacyRemaining], h[api.HeaderLegacyRemaining]; len(was) > 0 && len(now) > 0 && number(was[0]) < number(now[0]) {
		for _, name := range legacyFields {
			if h[name] = earlier[name]; h[name] == nil {
				delete(h, name)
			}
		}
	}
}

// mergeList joins two lists of limits. Of two members with one name, it keeps the one with fewer
// tokens left, or else the first.
func mergeList(earlier, later []string) string {
	var members []string
	for member := range strings.SplitSeq(strings.Join(slices.Concat(earlier, later), ","), ",") {
		member = strings.TrimSpace(member)
		switch i := slices.IndexFunc(members, func(m string) bool { return nameOf(m) == nameOf(member) }); {
		case member == "":
		case i < 0:
			members = append(members, member)
		case tokensLeft(member) < tokensLeft(members[i]):
			members[i] = member
		}
	}
	return strings.Join(members, ", ")
}

func nameOf(member string) string { return member[:strings.IndexAny(member+";", ";=")] }

// tokensLeft returns the available tokens of one entry in the RateLimit header, which are in its
// ";a=" parameter. It returns 0 for an entry of another header.
func tokensLeft(member string) int64 {
	_, rest, _ := strings.Cut(member, ";a=")
	left, _, _ := strings.Cut(rest, ";")
	return number(left)
}

func number(text string) int64 {
	n, _ := strconv.ParseInt(text, 10, 64)
	return n
}
