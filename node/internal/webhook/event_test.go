package webhook

import (
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/limit"
)

// Receivers may bill by events.
func TestABanHasNoEvents(t *testing.T) {
	quota := limit.Limit{Definition: crdt.Definition{Window: crdt.Lifetime}}
	ban := limit.Limit{Definition: crdt.Definition{Window: crdt.Lifetime, CountWhen: &crdt.CountWhen{Statuses: []string{"404"}}}}
	if !hasEvents(&quota) || hasEvents(&ban) {
		t.Errorf("a quota has events: %v, and a ban: %v", hasEvents(&quota), hasEvents(&ban))
	}
}
