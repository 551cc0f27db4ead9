package key

import "slices"

// Identity returns one spelling for all texts that a Spec counts as the same customer. A text with another number of parts stands for every part.
//
// Unlike a bucket's key, it is not hashed, and is not Everyone for a limit without parts. So a text that needs no normalization stays as it is.
func Identity(s Spec, text string) string {
	unhashed := func(p *Part, value string) string {
		plain := *p
		plain.Hash = false
		return plain.fromPath(value)
	}
	if Fits(s, text) {
		return fromText(s, text, unhashed).Bucket
	}
	parts := make([]string, len(s.parts))
	for i := range parts {
		parts[i] = unhashed(&s.parts[i], text)
	}
	if !slices.ContainsFunc(parts, func(part string) bool { return part != parts[0] }) {
		return parts[0]
	}
	return string(Append(nil, parts...))
}
