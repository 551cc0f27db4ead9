package config

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/settings/datachange"
)

// DataWarnings compares two versions of the limits. It returns one message for each change that
// resets customer data, changes its meaning, or leaves it without a limit, key or plan to apply to.
// The definitions must be normalized, as those of Parse and of a crdt.Set are.
func DataWarnings(before, after []crdt.Definition) (warnings []string) {
	for _, change := range datachange.Between(before, after) {
		warnings = append(warnings, change.Warning)
	}
	return warnings
}
