package denials

import (
	"strings"

	"github.com/openclaw/edge/node/internal/limit"
)

// maxQueuedBans is how many bans can wait for their log line.
const maxQueuedBans = 10 * linesPerSecond

// The ways in which a ban counts.
const (
	ByRequest = "request"
	ByStatus  = "status"
	ByDenial  = "denied_by"
	ByCharge  = "charge"
)

// Cause is what a ban counts.
type Cause struct {
	By      string
	Status  int // set with ByStatus
	Request Request

	kept *fields // replaces Request; see Keep
}

// startedBan is a pending log line.
type startedBan struct {
	limit *limit.Limit
	key   string
	cause Cause
}

// Logs reports whether log_denials is on.
func (t *Table) Logs() bool { return t.logs.Load() }

// Keep returns a copy of c that stays valid after its request has been decided. It drops the
// request if nothing is logged.
func (t *Table) Keep(c Cause) Cause {
	if c.Request.attributes != nil && t.Logs() {
		c.kept = new(fieldsOf(c.Request))
	}
	c.Request = Request{}
	return c
}

// RecordBan queues the log line for a key that has used a ban's last token. It never blocks.
func (t *Table) RecordBan(l *limit.Limit, key string, c Cause) {
	if !t.Logs() {
		return
	}
	select {
	case t.bans <- startedBan{l, strings.Clone(key), t.Keep(c)}:
	default:
		t.omittedBans.Add(1)
	}
}

// writeBans logs up to linesPerSecond of the queued bans, and the number of those that will get no
// line.
func (s *Service) writeBans(stopping bool) {
	t := s.cfg.Table
	for range min(len(t.bans), linesPerSecond) {
		ban := <-t.bans
		attrs := []any{"limit", ban.limit.Name, "key", ban.key, "shadow", ban.limit.Shadow, "by", ban.cause.By}
		if ban.cause.By == ByStatus {
			attrs = append(attrs, "status", ban.cause.Status)
		}
		s.cfg.Log.Info("banned", appendRequest(attrs, ban.cause.kept.read())...)
	}
	omitted := t.omittedBans.Swap(0)
	if stopping {
		omitted += int64(len(t.bans))
	}
	if omitted > 0 {
		s.cfg.Log.Info("more bans than the log shows", "count", omitted)
	}
}
