package api

import (
	"math"
	"strconv"
	"time"
)

// The response fields of draft-ietf-httpapi-ratelimit-headers. Its revision 12 calls a and w what was r and t until then. Both pairs
// are sent, the older one last, where clients look for it.
//
//	RateLimit-Policy: "per-user";q=100;w=10     capacity; seconds in which it refills, left out if it never does
//	RateLimit: "per-user";a=99;w=0;r=99;t=0     tokens left; seconds until the cost fits, left out if it never will
//
// Names of limits need no escaping.

// Header names. They are spelled as in the draft and not in Go's canonical form, so use them as keys of an http.Header only to set a field.
const (
	HeaderPolicy          = "RateLimit-Policy"
	HeaderRateLimit       = "RateLimit"
	HeaderRetryAfter      = "Retry-After"
	HeaderReason          = "X-RateLimit-Reason"    // of a denial, see Reason
	HeaderBlocked         = "X-RateLimit-Blocked"   // "true" for a blocked customer; only proxies get it
	HeaderWarning         = "X-RateLimit-Warning"   // limits that are past a warn_at threshold: daily, monthly
	HeaderWarnedAt        = "X-RateLimit-Warned-At" // the highest threshold that each has passed: daily=95%, monthly=80%
	HeaderLegacyLimit     = "X-RateLimit-Limit"
	HeaderLegacyRemaining = "X-RateLimit-Remaining"
	HeaderLegacyReset     = "X-RateLimit-Reset"
	HeaderIgnored         = "X-RateLimit-Ignored" // idempotency keys of the request that had no effect

	// HeaderAmounts is a request header. With the value "optional", a take treats an amount that it was not given as a check does: it
	// takes nothing, and requires that a token is left.
	HeaderAmounts = "X-RateLimit-Amounts"

	// HeaderTimeout is a request header: the milliseconds for which the client waits. If the call may take longer because of a strict limit, the
	// node does nothing, and responds with 428 and the timeout to use in the same header. A proxy's check is
	// instead denied as undecided in time.
	HeaderTimeout = "X-RateLimit-Timeout"

	// HeaderRequireReady is a request header. With the value 1, a node that is not ready does nothing, and responds at once with 503 and HeaderNotReady.
	HeaderRequireReady = "X-RateLimit-Require-Ready"
	HeaderNotReady     = "X-RateLimit-Not-Ready"

	// HeaderVoteTime is a request header: when a vote was cast, in microseconds of Unix time. Of a rater's votes, the one with the latest time
	// counts. A response has it if the vote did not count because of its time, and names a time with which it would.
	HeaderVoteTime = "X-RateLimit-Vote-Time"

	// HeaderPartial says why an export or a backup may lack data.
	HeaderPartial = "X-RateLimit-Partial"

	// HeaderActor is a request header: the person or service that the audit log names for the request. It may be percent-encoded, and is not verified.
	HeaderActor = "X-Actor"
)

// AppendPolicy appends a limit's member of the field RateLimit-Policy.
func AppendPolicy(b []byte, limit string, capacity int64, window time.Duration) []byte {
	b = append(append(append(b, '"'), limit...), `";q=`...)
	b = strconv.AppendInt(b, capacity, 10)
	if window == Never {
		return b
	}
	return strconv.AppendInt(append(b, ";w="...), Seconds(window), 10)
}

// AppendRateLimit appends a limit's member of the field RateLimit.
func AppendRateLimit(b []byte, limit string, left int64, wait time.Duration) []byte {
	b = append(append(append(b, '"'), limit...), '"')
	for _, names := range [][2]string{{";a=", ";w="}, {";r=", ";t="}} {
		b = strconv.AppendInt(append(b, names[0]...), left, 10)
		if wait != Never {
			b = strconv.AppendInt(append(b, names[1]...), Seconds(wait), 10)
		}
	}
	return b
}

// Never is a wait that does not end.
const Never = time.Duration(math.MaxInt64)

// NeverMS is Never in the field retry_after_ms. It is not the largest value: a wait of more than
// 24.8 days exceeds it.
const NeverMS = math.MaxInt32

// Millis is a wait in the field retry_after_ms. It is rounded up, and is NeverMS only for Never.
func Millis(d time.Duration) int64 {
	switch ms := Ceil(d, time.Millisecond); {
	case d == Never:
		return NeverMS
	case ms == NeverMS:
		return ms + 1
	default:
		return ms
	}
}

// RetryAfter is the field Retry-After: at least a second, and never earlier than t of RateLimit.
func RetryAfter(reset, retry time.Duration) string {
	return strconv.FormatInt(max(1, Seconds(reset), Seconds(retry)), 10)
}

// LegacyFields are the older header fields about a limit, names and values, for clients that know no others.
func LegacyFields(capacity, left int64, full time.Duration) [][2]string {
	fields := [][2]string{{HeaderLegacyLimit, strconv.FormatInt(capacity, 10)}, {HeaderLegacyRemaining, strconv.FormatInt(left, 10)}}
	if full != Never {
		fields = append(fields, [2]string{HeaderLegacyReset, strconv.FormatInt(Seconds(full), 10)})
	}
	return fields
}

// Seconds is how many whole seconds cover d.
func Seconds(d time.Duration) int64 { return Ceil(d, time.Second) }

// Ceil is how many whole units cover d; 0 for less than nothing.
func Ceil(d, unit time.Duration) int64 {
	n := int64(d / unit)
	if d%unit > 0 {
		n++
	}
	return max(0, n)
}

// HeaderAge gives the milliseconds since the take that a refund without an idempotency key undoes, so that it goes to the take's window.
const HeaderAge = "X-Ratelimit-Age"

// HeaderReplay, with the value "only", makes a reservation return 404 instead of taking anything if the node has no record of its idempotency key.
const HeaderReplay = "X-Ratelimit-Replay"
