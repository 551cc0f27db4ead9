package cli

import (
	"io"
	"log/slog"
)

// Logger returns a logger that writes records of the given level (debug, info, warn or error) and
// above, in the given format (text or json). It does not validate its arguments, because the enum
// tags of the flags have done so.
func Logger(out io.Writer, level, format string) *slog.Logger {
	var least slog.Level
	_ = least.UnmarshalText([]byte(level))
	options := &slog.HandlerOptions{Level: least}
	if format == "json" {
		return slog.New(slog.NewJSONHandler(out, options))
	}
	return slog.New(slog.NewTextHandler(out, options))
}
