package store

import "github.com/openclaw/edge/crdt"

// allowance is a backup bucket. It refills on the local monotonic clock, is not replicated, and is
// removed with its bucket.
type allowance struct {
	level crdt.Milli
	at    crdt.Instant
}

func (s *Store) backupLevel(b row, l *Limit) crdt.Milli {
	a, used := b.shard.backup[b.pos]
	if !used {
		return l.Backup.Capacity
	}
	return min(l.Backup.Capacity, a.level+l.Backup.Rate.Fill(a.at, s.cfg.Refill.InterpolateLocal()))
}

func (s *Store) addToBackup(b row, l *Limit, amount crdt.Milli) (level crdt.Milli) {
	level = s.backupLevel(b, l) + amount
	if b.shard.backup == nil {
		b.shard.backup = map[uint32]allowance{}
	}
	b.shard.backup[b.pos] = allowance{level, s.cfg.Refill.InterpolateLocal()}
	return level
}

// BackupLevel returns what is left in a key's backup bucket. The limit must have one.
func (s *Store) BackupLevel(l *Limit, key string) crdt.Milli {
	b := s.lockRow(l, key)
	defer b.unlock()
	return s.backupLevel(b, l)
}

// ResetBackup makes the key's backup bucket full.
func (h *Handle) ResetBackup() { delete(h.row.shard.backup, h.row.pos) }
