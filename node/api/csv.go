package api

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

const (
	formulaSigns = "=+-@＝＋－＠"
	// cellBreaks lists the characters at which a spreadsheet may end a cell in the middle of a
	// text. Quotes do not prevent that: a spreadsheet that splits at semicolons or tabs does not
	// recognize a quote that follows a comma.
	cellBreaks = ";\t\r\n"
)

// EscapeCell returns a text as a cell of CSV that a spreadsheet does not evaluate, whether it
// splits rows at commas, semicolons or tabs. It puts an apostrophe before a text that would be a
// formula, or that has surrounding white space, which an import would trim. It also puts one after
// each semicolon, tab or line break that a formula follows.
func EscapeCell(text string) string {
	cell := replaceInnerFormulas(text, func(rest string) string { return "'" + rest })
	if needsEscape(text) {
		return "'" + cell
	}
	return cell
}

// UnescapeCell undoes EscapeCell. It trims white space from a cell that is not escaped.
func UnescapeCell(cell string) string {
	cell = replaceInnerFormulas(cell, func(rest string) string { return strings.TrimPrefix(rest, "'") })
	if text, ok := strings.CutPrefix(cell, "'"); ok && needsEscape(text) {
		return text
	}
	return strings.TrimSpace(cell)
}

func needsEscape(text string) bool {
	text = strings.TrimLeft(text, "'") // so that a text that looks escaped is escaped again
	return isFormula(text) || strings.TrimSpace(text) != text
}

// isFormula reports whether a spreadsheet may evaluate text as a formula. It skips the leading
// characters that a spreadsheet may drop. It also skips apostrophes, so that escaping does not
// change the result.
func isFormula(text string) bool {
	text = strings.TrimLeftFunc(text, func(r rune) bool {
		isQuote := r == '\'' || r == '"'
		isInvisible := unicode.IsSpace(r) || unicode.IsControl(r) || r > unicode.MaxASCII && unicode.Is(unicode.Cf, r)
		return isQuote || isInvisible
	})
	first, _ := utf8.DecodeRuneInString(text)
	return strings.ContainsRune(formulaSigns, first)
}

// replaceInnerFormulas splits a text after each of cellBreaks, and replaces the pieces after the
// first that are formulas.
func replaceInnerFormulas(text string, replace func(string) string) string {
	end := strings.IndexAny(text, cellBreaks) + 1
	if end == 0 {
		return text
	}
	out := []byte(text[:end])
	for text = text[end:]; text != ""; text = text[end:] {
		if end = strings.IndexAny(text, cellBreaks) + 1; end == 0 {
			end = len(text)
		}
		piece := text[:end]
		if isFormula(piece) {
			piece = replace(piece)
		}
		out = append(out, piece...)
	}
	return string(out)
}

// UsageColumns returns the columns of a usage export in CSV that follow those of the keys.
func UsageColumns() []string {
	return []string{"limit", "plan", "used", "reserved", "remaining", "capacity", "topped_up", "window", "starts_at", "resets_at",
		"is_unlimited", "is_blocked", "is_locked"} // with the prefix is_, because an import would apply a column named blocked
}
