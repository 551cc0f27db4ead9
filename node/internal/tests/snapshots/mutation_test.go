package snapshots

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/segment"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/tier"
)

// The histories prove something about deltas only if they write deltas of each family, and fail if
// one is missing. The fault is in KV, because each save notices and replaces a value that a store
// without a lag has lost.
func TestDeletingADeltaTooEarlyFailsAHistory(t *testing.T) {
	tier.Integration(t)
	for _, family := range []string{"00", "s00", "v00"} {
		t.Run(family, func(t *testing.T) {
			var deleted atomic.Int64
			hasFailed := false
			for seed := uint64(1); seed <= 400 && !hasFailed; seed++ { // few histories depend on one delta, and a seed does not determine which
				harness.Bubble(t, func(t *testing.T, net *memnet.Network) {
					s := newHistory(t, net, seed)
					if s.lag() == 0 {
						return
					}
					before := deleted.Load()
					s.wrapPrimary = func(to persist.Store) persist.Store { return &hasty{Store: to, family: family, deleted: &deleted} }
					s.play()
					hasFailed = len(s.failures) > 0 && deleted.Load() > before
				})
			}
			switch {
			case deleted.Load() == 0:
				t.Error("no history wrote two deltas")
			case !hasFailed:
				t.Errorf("all histories passed, although %d deltas were deleted too early", deleted.Load())
			}
		})
	}
}

// hasty is a store that deletes each delta of one family as soon as the next one is stored. Only
// one goroutine at a time may call Put.
type hasty struct {
	persist.Store
	family   string // the name of the family's first segment
	previous string // the key of the latest delta
	deleted  *atomic.Int64
}

func (h *hasty) Put(ctx context.Context, values []persist.Value) error {
	if err := h.Store.Put(ctx, values); err != nil {
		return err
	}
	for _, v := range values {
		k, err := segment.ParseKey(v.Key)
		if err != nil || k.Segment != h.family || k.Part < firstDelta {
			continue
		}
		if h.previous != "" && h.previous != v.Key && h.Delete(ctx, []persist.Entry{{Key: h.previous}}) == nil {
			h.deleted.Add(1)
		}
		h.previous = v.Key
	}
	return nil
}
