package openclaw

import (
	"context"
	"log/slog"
	"slices"
	"sync/atomic"
)

// followingHandler writes to whichever logger is current. Caddy closes the log outputs of a config
// when it unloads that config.
type followingHandler struct {
	current *atomic.Pointer[slog.Logger]
	steps   []func(slog.Handler) slog.Handler // the calls of WithAttrs and WithGroup, to repeat on the current logger
}

func (f followingHandler) Enabled(ctx context.Context, level slog.Level) bool {
	return f.current.Load().Enabled(ctx, level)
}

func (f followingHandler) Handle(ctx context.Context, r slog.Record) error {
	h := f.current.Load().Handler()
	for _, step := range f.steps {
		h = step(h)
	}
	return h.Handle(ctx, r)
}

func (f followingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return f.with(func(h slog.Handler) slog.Handler { return h.WithAttrs(slices.Clone(attrs)) })
}

func (f followingHandler) WithGroup(name string) slog.Handler {
	return f.with(func(h slog.Handler) slog.Handler { return h.WithGroup(name) })
}

func (f followingHandler) with(step func(slog.Handler) slog.Handler) slog.Handler {
	f.steps = append(slices.Clip(f.steps), step)
	return f
}
