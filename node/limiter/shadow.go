package limiter

import "github.com/openclaw/edge/crdt"

// countExcess charges a quota in shadow mode for an allowed request that it would have denied. A limit that refills is not charged: a debt would
// make it report denials that it would not make if it were enforced. Caller holds no shard's lock.
func (n *Limiter) countExcess(d *Decision, key string) {
	if d.Limit.Window != crdt.NoWindow && !d.Shared && n.KnowsTime() {
		n.AdjustAt(d.Limit, key, d.Cost)
		d.Level -= crdt.Milli(d.Cost) * crdt.Token
	}
}

// skipsShadow makes an ask exempt if err, from newAsk, says that a limit in shadow mode cannot judge it.
func skipsShadow(a *Ask, err error) bool {
	a.Exempt = err != nil && a.Limit != nil && a.Limit.Shadow
	return a.Exempt
}
