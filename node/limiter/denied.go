package limiter

import "github.com/openclaw/edge/crdt"

// noteDenial calls Config.Denied if a quota has denied a cost that could exceed a remainder. Caller holds no shard's lock.
func (n *Limiter) noteDenial(d *Decision, key string) {
	if d.Cost > 1 && d.Limit.Window != crdt.NoWindow && !d.Allowed && !d.Blocked && !d.Undecided && !d.Shared && n.cfg.Denied != nil {
		n.cfg.Denied(d.Limit, key, d.Cost, d.Level)
	}
}

func (n *Limiter) noteDenials(asks []Ask) {
	for i := range asks {
		n.noteDenial(&asks[i].Decision, asks[i].Key)
	}
}
