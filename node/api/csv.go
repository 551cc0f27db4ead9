package api

import (
	"strings"
	"unicode/utf8"
)

// EscapeCell returns a text as a cell of CSV that a spreadsheet does not evaluate. It puts an apostrophe before a text that would be a formula,
// or that has surrounding white space, which an import would trim.
func EscapeCell(text string) string {
	if needsEscape(text) {
		return "'" + text
	}
	return text
}

// UnescapeCell undoes EscapeCell. It trims white space from a cell that is not escaped.
func UnescapeCell(cell string) string {
	if text, ok := strings.CutPrefix(cell, "'"); ok && needsEscape(text) {
		return text
	}
	return strings.TrimSpace(cell)
}

func needsEscape(text string) bool {
	text = strings.TrimLeft(text, "'") // so that a text that looks escaped is escaped again
	first, _ := utf8.DecodeRuneInString(text)
	return strings.ContainsRune("=+-@＝＋－＠", first) || strings.TrimSpace(text) != text
}

// UsageColumns returns the columns of a usage export in CSV that follow those of the keys.
func UsageColumns() []string {
	return []string{"limit", "plan", "used", "reserved", "remaining", "capacity", "topped_up", "window", "starts_at", "resets_at",
		"is_unlimited", "is_blocked", "is_locked"} // an import would apply a column named blocked
}
