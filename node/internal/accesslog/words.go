package accesslog

import (
	"regexp"
	"strings"
)

// containerPrefix matches one thing that a container tool puts before a line: the pod of kubectl
// logs --prefix, the service of docker compose logs, or the time of --timestamps, which a container
// runtime follows with the stream.
var containerPrefix = regexp.MustCompile(`^(\[pod/\S+\] |[\w.@-]+ +\| |\d{4}-\d\d-\d\dT[\d:.]+(Z|[+-][\d:]+) (std(out|err) F )?)`)

// cutPrefix removes one containerPrefix.
func cutPrefix(line string) (rest string, found bool) {
	prefix := containerPrefix.FindString(line)
	return line[len(prefix):], prefix != ""
}

func cutWord(text string) (word, rest string) {
	word, rest, _ = strings.Cut(text, " ")
	return word, rest
}

func skipWords(text string, n int) string {
	for range n {
		_, text = cutWord(text)
	}
	return text
}

// unquotedLength returns the length of text up to its first quote that is not escaped.
func unquotedLength(text string) int {
	for at := 0; ; at++ {
		i := strings.IndexByte(text[at:], '"')
		if i < 0 {
			return len(text)
		}
		at += i
		backslashes := at - len(strings.TrimRight(text[:at], `\`))
		if backslashes%2 == 0 {
			return at
		}
	}
}

func isDigits(text string) bool {
	for _, c := range []byte(text) {
		if c < '0' || c > '9' {
			return false
		}
	}
	return text != ""
}

// endsWithAddress reports whether the last item of a list is an address.
func endsWithAddress(list string) bool {
	return isAddress(strings.TrimSpace(list[strings.LastIndexByte(list, ',')+1:]))
}

// isHost reports whether a word is a host name or an address, with an optional port.
func isHost(word string) bool {
	name, port, hasPort := strings.Cut(word, ":")
	isName := name != "" && !strings.ContainsAny(name, "[]/|()<>=")
	return isName && (!hasPort || isDigits(port)) || isAddress(word)
}
