package crdt

import (
	"fmt"
	"time"

	"github.com/openclaw/edge/crdt/units"
)

const day = 24 * time.Hour

// formatDuration formats a whole number of seconds in the largest unit that divides it, such as 90m
// or 2d.
func formatDuration(d time.Duration) string {
	for _, unit := range []string{"d", "h", "m"} {
		if d%units.Period(unit) == 0 {
			return fmt.Sprintf("%d%s", d/units.Period(unit), unit)
		}
	}
	return fmt.Sprintf("%ds", d/time.Second)
}
