package account

import (
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/units"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// Expiry specifies when a block or an override ends, in the form that the request uses. At most one
// field may be set. If neither is set, the block or override is permanent.
type Expiry struct {
	For   *string // a duration, such as 24h or 7d
	Until *string // a time in RFC 3339 format
}

// maxExpiryYears is how far in the future an expiry may be.
const maxExpiryYears = 100

// setBlock validates the block of a change, and adds it to an update.
func (s *Service) setBlock(u *ledger.Update, c *Change) error {
	var note string
	if c.Blocked != nil {
		note = strings.TrimSpace(*c.Blocked)
		onlySpaces := note == "" && *c.Blocked != ""
		isOneLine := utf8.ValidString(note) && !strings.ContainsFunc(*c.Blocked, unicode.IsControl)
		if len(*c.Blocked) > crdt.MaxBlocked || onlySpaces || !isOneLine {
			return api.Refuse("blocked must be a one-line reason of at most %d bytes, or an empty string to remove the block", crdt.MaxBlocked)
		}
		u.Block = &note
	}
	if c.Expiry == (Expiry{}) {
		return nil
	}
	if note == "" {
		return api.Refuse("blocked_for and blocked_until need a reason in blocked; to change an expiry, send the whole block again")
	}
	end, err := c.Expiry.end(s.Limiter.Now(), "blocked_")
	u.Terms.Until = crdt.StampAt(end)
	return err
}

// end returns the time at which a block or an override that is created now expires. Error messages
// name the two fields as prefix+"for" and prefix+"until".
func (e Expiry) end(now time.Time, prefix string) (end time.Time, err error) {
	switch {
	case e.For != nil && e.Until != nil:
		return end, api.Refuse("%sfor and %suntil are mutually exclusive; send only one of them", prefix, prefix)
	case e.For != nil:
		d, err := units.ParseDuration(*e.For)
		if err != nil || d < time.Second {
			return end, api.Refuse("invalid %sfor %.64q; expected a duration of at least one second, such as 90s, 30m, 24h or 7d", prefix, api.Redact(*e.For))
		}
		end = now.Add(d)
	default:
		if end, err = time.Parse(time.RFC3339, *e.Until); err != nil {
			return end, api.Refuse("invalid %suntil %.64q; expected an RFC 3339 time with a time zone, such as 2030-01-31T18:00:00Z",
				prefix, api.Redact(*e.Until))
		}
	}
	switch {
	case !end.After(now):
		return end, api.Refuse("%suntil %s is in the past; the cluster's time is %s", prefix, end.Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	case end.After(now.AddDate(maxExpiryYears, 0, 0)):
		return end, api.Refuse("the expiry must be within %d years; omit it for a permanent change", maxExpiryYears)
	}
	return end, nil
}
