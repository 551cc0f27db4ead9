package sheet

import (
	"strings"
	"unicode"
	"unicode/utf8"
)

// Invisible returns the first character that makes a text differ from one that looks the same: a
// character without width, a direction mark, or a space that is not the ordinary one.
//
// Emoji and scripts such as Persian need joiners and selectors, so those count only where neither
// neighbor is such a character.
func Invisible(text string) (r rune, found bool) {
	var previous rune // the last visible character
	for i, r := range text {
		switch {
		case r >= ' ' && r <= '~':
			previous = r
		case isJoiner(r):
			next, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(text[i:], isJoiner))
			if !joins(previous) && !joins(next) {
				return r, true
			}
		case isInvisible(r):
			return r, true
		default:
			previous = r
		}
	}
	return 0, false
}

// Visible returns a text without the characters that have no width.
func Visible(text string) string {
	return strings.Map(func(r rune) rune {
		if r > '~' && !unicode.IsSpace(r) && (isInvisible(r) || isJoiner(r)) {
			return -1
		}
		return r
	}, text)
}

func isInvisible(r rune) bool {
	const ideographicSpace = '\u3000' // it is twice as wide, and usual in Japanese names
	isWide := strings.ContainsRune("\t\n\r", r) || r == ideographicSpace
	if isWide || unicode.Is(unicode.Prepended_Concatenation_Mark, r) {
		return false
	}
	return unicode.In(r, unicode.Cc, unicode.Cf, unicode.Z, unicode.Other_Default_Ignorable_Code_Point)
}

// isJoiner reports whether r changes how its neighbors are drawn.
func isJoiner(r rune) bool {
	isTag := r >= 0xe0020 && r <= 0xe007f // as in the flag of Wales
	return isTag || r == '\u180e' || unicode.In(r, unicode.Join_Control, unicode.Variation_Selector)
}

// joins reports whether a joiner can change how r is drawn.
func joins(r rune) bool {
	return r > unicode.MaxASCII && r != utf8.RuneError && !unicode.In(r, unicode.Latin, unicode.Greek, unicode.Cyrillic)
}
