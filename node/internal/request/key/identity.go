package key

import "slices"

// Identity returns a canonical spelling that is the same for all texts that s treats as one
// customer. If text has a different number of parts than s, the whole text is used as the value of
// every part.
//
// Unlike a bucket key, the result is not hashed, and is not Everyone for a limit without parts. A
// text that needs no normalization is therefore returned unchanged.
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
