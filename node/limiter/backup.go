package limiter

import "github.com/openclaw/edge/crdt"

// allowance is a backup bucket: node-local, on the local monotonic clock, replicated to
// nobody. It belongs to a bucket and goes with it.
type allowance struct {
	level crdt.Milli
	at    crdt.Instant // local time of the level
}

// takeBackup serves a dry bucket from its backup while the limit's authority is lost or
// the operator has switched failover on. Caller holds the shard's lock.
func (n *Limiter) takeBackup(d *Decision, b row) {
	l, s := d.Limit, b.shard
	if !n.backupActive(l) {
		return
	}
	now := crdt.Instant(n.refill.Local.Load())
	a, ok := s.backup[b.place]
	if !ok {
		a = allowance{level: l.Backup.Capacity, at: now}
	}
	a.refill(l, now)
	if want := d.want(); a.level >= want {
		a.level -= want
		d.Allowed, d.Backup, d.Level = true, true, a.level
	}
	if s.backup == nil {
		s.backup = make(map[uint32]allowance)
	}
	s.backup[b.place] = a
}

// backupActive reports whether an empty bucket of a limit is served from its backup now.
func (n *Limiter) backupActive(l *Limit) bool {
	return l.Backup != nil && (n.refill.RefillStopped(l.Policy) || n.Failover())
}

// backupHasToken reports whether takeBackup would allow a take of one token.
func (n *Limiter) backupHasToken(l *Limit, key string) bool {
	if !n.backupActive(l) {
		return false
	}
	b := n.table.find(l, key)
	defer b.unlock()
	a, used := b.shard.backup[b.place]
	if b.entry == nil || !used {
		return l.Backup.Capacity >= crdt.Token
	}
	a.refill(l, crdt.Instant(n.refill.Local.Load()))
	return a.level >= crdt.Token
}

func (a *allowance) refill(l *Limit, now crdt.Instant) {
	a.level = min(l.Backup.Capacity, a.level+l.Backup.Rate.Fill(a.at, now))
	a.at = now
}

// dropFullBackup forgets an allowance that has refilled: as good as new.
func (n *Limiter) dropFullBackup(b row, l *Limit) {
	a, ok := b.shard.backup[b.place]
	if ok && l.Backup != nil {
		a.refill(l, crdt.Instant(n.refill.Local.Load()))
	}
	if ok && (l.Backup == nil || a.level >= l.Backup.Capacity) {
		delete(b.shard.backup, b.place)
	}
}
