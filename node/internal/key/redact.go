package key

import (
	"regexp"
	"strings"
	"unicode"
)

var tokenLike = regexp.MustCompile(`\b[sprx]k[-_][\w+/.~-]+|[\w+/.~-]{16,}`)

// Redact shortens the words of a text that look like secret keys. It is for errors about input that should not be a key, but is one if the
// caller has swapped two arguments or columns. Input that should be a key is not repeated at all, as a secret can have any form.
func Redact(text string) string {
	return tokenLike.ReplaceAllStringFunc(text[:min(len(text), 256)], func(word string) string {
		isName := word[1:3] != "k-" && word[1:3] != "k_" && strings.ContainsAny(word, "-_.") &&
			!strings.ContainsFunc(word, unicode.IsDigit) && !strings.ContainsFunc(word, unicode.IsUpper)
		if len(word) < 32 && (isName || !strings.ContainsFunc(word, unicode.IsLetter)) {
			return word
		}
		return word[:3] + "…"
	})
}
