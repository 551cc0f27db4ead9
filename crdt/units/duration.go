// Package units reads durations and rates from text. It imports no module, so that the Go client can
// use it.
package units

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
	"time"
)

const day = 24 * time.Hour

var durationUnits = map[string]time.Duration{
	"ms": time.Millisecond,
	"s":  time.Second, "sec": time.Second, "secs": time.Second, "second": time.Second, "seconds": time.Second,
	"m": time.Minute, "min": time.Minute, "mins": time.Minute, "minute": time.Minute, "minutes": time.Minute,
	"h": time.Hour, "hr": time.Hour, "hrs": time.Hour, "hour": time.Hour, "hours": time.Hour,
	"d": day, "day": day, "days": day,
	"w": 7 * day, "week": 7 * day, "weeks": 7 * day,
}

var durationTerm = regexp.MustCompile(`^([0-9]{1,12}(?:\.[0-9]{1,9})?) *([a-z]+) *`)

// ParseDuration reads a duration such as 90s, 1h30m, 1.5h, 7d or "15 minutes". Unlike
// time.ParseDuration, it accepts days, weeks and spelled-out units, and no sign.
func ParseDuration(text string) (time.Duration, error) {
	const maxText = 64
	sum := new(big.Rat) // nanoseconds
	rest := strings.ToLower(strings.TrimSpace(text))
	for rest != "" && len(rest) <= maxText {
		term := durationTerm.FindStringSubmatch(rest)
		if term == nil || durationUnits[term[2]] == 0 {
			break
		}
		n, _ := new(big.Rat).SetString(term[1])
		sum.Add(sum, n.Mul(n, big.NewRat(int64(durationUnits[term[2]]), 1)))
		rest = rest[len(term[0]):]
		if rest == "" && sum.IsInt() && sum.Num().IsInt64() {
			return time.Duration(sum.Num().Int64()), nil
		}
	}
	return 0, fmt.Errorf("invalid duration %.64q; use a number with the unit s, m, h or d, such as 15m", text)
}
