package decision

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/limiter"
)

// Resets and plain reads accept a key as lists show it. Besides hashes (hashed.go), two forms
// differ from what a request has.

// isShownPath reports whether text is the key of a bucket in use whose decoded path has a question
// mark, which would otherwise start a query.
func (s *Service) isShownPath(l *limiter.Limit, text string) bool {
	if l.Sized() || !strings.Contains(text, "?") || !key.Fits(l.KeySpec, text) {
		return false
	}
	return key.FromStored(l.KeySpec, text) == text && s.hasStateToReset(l, text, false)
}

// withoutNetwork returns named keys in which a network that l counts as one client is replaced by
// its first address.
func withoutNetwork(l *limiter.Limit, args Args) Args {
	at := key.AddressIndex(l.KeySpec)
	for i, arg := range args {
		address, _, isNetwork := strings.Cut(arg.Value, "/")
		if !isNetwork || at < 0 || !strings.EqualFold(arg.Name, l.Keys[at]) {
			continue
		}
		if counted, _ := key.Value(l.KeySpec, at, address, nil); counted == arg.Value {
			args = slices.Clone(args)
			args[i].Value = address
		}
	}
	return args
}
