package snapshot

import (
	"context"
	"time"
)

type urgentKey struct{}

// IsUrgent reports whether the snapshot that has passed ctx to a State is overdue, or was requested
// by a caller. The State should then pack without pausing for other work. The result can become
// true while it packs.
func IsUrgent(ctx context.Context) bool {
	from, ok := ctx.Value(urgentKey{}).(time.Time)
	return ok && !time.Now().Before(from)
}

// urgentFrom returns a context for which IsUrgent is true from the given time on, at the latest.
func urgentFrom(ctx context.Context, from time.Time) context.Context {
	if earlier, ok := ctx.Value(urgentKey{}).(time.Time); ok && earlier.Before(from) {
		return ctx
	}
	return context.WithValue(ctx, urgentKey{}, from)
}

// dueAt returns the context for a snapshot that should begin at the given time. It is overdue half
// an interval later.
func (m *Manager) dueAt(ctx context.Context, due time.Time) context.Context {
	return urgentFrom(ctx, due.Add(m.cfg.Every/2))
}
