package match

import "unicode/utf8"

// decodeOverlong decodes ASCII characters that are encoded in two or three bytes, such as C0 AF for
// a slash, as lax UTF-8 decoders do.
func decodeOverlong(text string) string {
	if utf8.ValidString(text) {
		return text
	}
	b := make([]byte, 0, len(text))
	for text != "" {
		switch {
		case len(text) >= 2 && text[0]&^1 == 0xC0 && !utf8.RuneStart(text[1]):
			b, text = append(b, text[0]<<6|text[1]&0x3F), text[2:]
		case len(text) >= 3 && text[0] == 0xE0 && text[1]&^1 == 0x80 && !utf8.RuneStart(text[2]):
			b, text = append(b, text[1]<<6|text[2]&0x3F), text[3:]
		default:
			b, text = append(b, text[0]), text[1:]
		}
	}
	return string(b)
}
