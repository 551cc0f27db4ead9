package decision

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Resets and plain reads accept a key as lists show it. Besides hashes (hashed.go), three forms
// differ from what a request has.

// isShownPath reports whether text is the key of a bucket in use whose decoded path has a question
// mark, which would otherwise start a query.
func (s *Service) isShownPath(l *limiter.Limit, text string) bool {
	if l.Sized() || !strings.Contains(text, "?") || !key.Fits(l.KeySpec, text) {
		return false
	}
	return key.FromStored(l.KeySpec, text) == text && s.hasStateToReset(l, text, false)
}

// printedKey resolves a key in the form of key.Printable. That is the stored bucket which is listed
// so, or else the bucket in which the same bytes count now, as it always is for a top-up. ok is
// false for other keys, and if a caller uses this very text as a key.
func (s *Service) printedKey(req *Request, l *limiter.Limit) (k key.Key, ok bool) {
	text := req.Key
	if values := valuesOf(l, req.Keys); text == "" && len(values) > 0 && !slices.Contains(values, "") {
		text = string(key.Append(nil, values...))
	}
	raw := key.FromPrintable(l.KeySpec, text)
	if raw == text || key.IsOverflow(raw) || s.hasData(l, key.Rewrite(l.KeySpec, text)) {
		return k, false
	}
	k, err := key.FromPath(l.KeySpec, raw)
	if err == nil && req.Op != TopUp && (l.Sized() || s.hasData(l, raw)) {
		k = key.OfBucket(l.KeySpec, raw)
	}
	return k, err == nil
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
