package key

import (
	"regexp"
	"strings"
	"unicode"
)

var tokenLike = regexp.MustCompile(`\b[sprx]k[-_][\w+/.~-]+|[\w+/.~-]{16,}`)

// Redact shortens the words in text that look like secret keys. Use it when an error message quotes
// input that should not be a key, but is one if the caller swapped two arguments or columns. Input
// that is expected to be a key must not be quoted at all, because a secret can have any form.
func Redact(text string) string {
	return tokenLike.ReplaceAllStringFunc(text[:min(len(text), 256)], func(word string) string {
		hasKeyPrefix := word[1:3] == "k-" || word[1:3] == "k_" // as in sk-… or pk_…
		isName := !hasKeyPrefix && strings.ContainsAny(word, "-_.") &&
			!strings.ContainsFunc(word, unicode.IsDigit) && !strings.ContainsFunc(word, unicode.IsUpper)
		if len(word) < 32 && (isName || !strings.ContainsFunc(word, unicode.IsLetter)) {
			return word
		}
		return word[:3] + "…"
	})
}
