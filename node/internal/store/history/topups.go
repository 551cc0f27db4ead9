package history

import (
	"fmt"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/settings/counter"
)

// topUpWarnings returns one message for each limit whose present top-ups stop applying because of a
// config change. If the change reverts an earlier edit, these are the top-ups that were bought
// since that edit.
func (h *History) topUpWarnings(before, after *crdt.Set) (warnings []string) {
	now := h.now()
	for i := range before.Limits {
		old := &before.Limits[i]
		if counter.WindowAt(old, now) == counter.WindowAt(after.Find(old.Name), now) {
			continue
		}
		if keys := h.grantees(old); keys > 0 {
			warnings = append(warnings, fmt.Sprintf("limit %s: top-ups are set aside with the usage (keys with top-ups: %d); "+
				"to make them apply again, restore the limit's previous definition or grant them again with new Idempotency-Keys", old.Name, keys))
		}
	}
	return warnings
}

// grantees counts the keys that have a top-up in the present window of a limit, which may be nil.
func (h *History) grantees(d *crdt.Definition) int {
	window := counter.WindowAt(d, h.now())
	if h.Grantees == nil || window == 0 {
		return 0
	}
	return len(h.Grantees(d.Name, window))
}
