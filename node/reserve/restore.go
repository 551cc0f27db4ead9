package reserve

import "github.com/openclaw/edge/crdt/reservations"

// Restore merges a batch that Save made for a backup. Unlike Load, it skips reservations that have ended: this cluster may have settled and
// forgotten them since, and would give their estimates back a second time.
func (c *Items) Restore(batch []byte) error {
	now := c.r.Wall().Unix()
	return reservations.Each(batch, func(in *reservations.Reservation) {
		if now <= in.KeptUntil() {
			c.r.join(in, now, true, func(uint32) {})
		}
	})
}
