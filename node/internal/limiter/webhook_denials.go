package limiter

import "github.com/openclaw/edge/crdt"

// noteDenial calls Config.Denied if the key's own quota bucket has denied a cost above 1. Only such
// a cost can be denied while the quota still has tokens left. The caller must hold no shard's lock.
func (n *Limiter) noteDenial(d *Decision, key string) {
	if d.Cost <= 1 || d.Limit.Window == crdt.NoWindow {
		return
	}
	deniedByQuota := !d.Allowed && !d.Blocked && !d.Undecided && !d.Shared
	if deniedByQuota && n.cfg.Denied != nil {
		n.cfg.Denied(d.Limit, key, d.Cost, d.Level)
	}
}

func (n *Limiter) noteDenials(asks []Ask) {
	for i := range asks {
		n.noteDenial(&asks[i].Decision, asks[i].Key)
	}
}
