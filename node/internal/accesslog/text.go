package accesslog

import (
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/internal/key"
)

// textRecord is a line in the common or the combined log format. Extra fields at the end are ignored, except for X-Forwarded-For, which nginx's
// default format appends.
//
//	[HOST] ADDRESS IDENT USER [02/Jan/2006:15:04:05 -0700] "REQUEST" STATUS SIZE ["REFERER" "USER-AGENT" ["X-FORWARDED-FOR"]]
type textRecord struct {
	fields map[string]string // see Config.Fields
	times  timeParser
	words  []string // the fields before the time

	host, address, user, time string
	rest                      string // the rest of the line, starting at the quote that opens the request
}

// set splits a line, and reports whether it has this format.
func (t *textRecord) set(line string) bool {
	end := strings.Index(line, `] "`)
	start := end - len(commonTime)
	if start < 2 || line[start-2:start] != " [" {
		return false
	}
	t.time, t.rest = line[start:end], line[end+2:]
	return t.setClient(line[:start-2])
}

// setClient parses the fields before the time. A user name can contain spaces, and a log collector can add a prefix, so the fields are located
// relative to IDENT, which is almost always a dash.
func (t *textRecord) setClient(text string) bool {
	t.words = t.words[:0]
	for word := range strings.SplitSeq(text, " ") {
		if word != "" {
			t.words = append(t.words, word)
		}
	}
	words := t.words
	if len(words) < 2 {
		return false
	}
	ident := 1 + slices.Index(words[1:], "-")
	dashIsUser := ident > 1 && ident == len(words)-1 && !isAddress(words[ident-1])
	if ident == 0 || dashIsUser {
		ident = len(words) - 2
	}
	if ident == 0 {
		return false
	}
	first := ident - 1
	for first > 0 && strings.HasSuffix(words[first-1], ",") {
		first--
	}
	t.host, t.address, t.user = "", strings.Join(words[first:ident], ""), strings.Join(words[ident+1:], " ")
	if first == 1 {
		t.host = stated(words[0])
	}
	if t.user == `""` { // Apache's empty user
		t.user = ""
	}
	return true
}

func isAddress(text string) bool {
	_, ok := key.ParseAddr(text)
	return ok
}

func (t *textRecord) request() (request, error) {
	at, ok := t.times.parse(t.time)
	if !ok {
		return request{}, errTime
	}
	line, rest, _ := cutQuoted(t.rest)
	status, _, _ := strings.Cut(strings.TrimPrefix(rest, " "), " ")
	method, target, ok := splitRequestLine(unescape(line))
	if !ok {
		return request{}, errNoRequest
	}
	return request{
		time: at, address: t.mapped("ip", t.address), host: t.mapped("host", t.host),
		method: t.mapped("method", method), target: t.mapped("uri", target), status: status,
	}, nil
}

// mapped returns the line's user if Config.Fields maps the named attribute to RemoteUser. Otherwise it returns the parameter own, the attribute's usual
// value. JSON paths do not apply to this format.
func (t *textRecord) mapped(name, own string) string {
	if t.fields[name] == RemoteUser {
		return stated(unescape(t.user))
	}
	return own
}

func (t *textRecord) header(name string) Header {
	if t.fields[name] == RemoteUser {
		return headerOf(unescape(t.user))
	}
	position := slices.Index([]string{"Referer", "User-Agent", "X-Forwarded-For"}, name)
	if position < 0 {
		return Header{}
	}
	_, rest, _ := cutQuoted(t.rest)
	for range 2 { // the status and the size
		_, rest, _ = strings.Cut(strings.TrimPrefix(rest, " "), " ")
	}
	referer, rest, _ := cutQuoted(rest)
	agent, afterAgent, hasAgent := cutQuoted(strings.TrimPrefix(rest, " "))
	hops, _, _ := cutQuoted(strings.TrimPrefix(afterAgent, " "))
	lastHop := strings.TrimSpace(hops[strings.LastIndexByte(hops, ',')+1:])
	switch {
	case position == 0 && strings.HasPrefix(rest, ` "`): // a single quoted field could be anything
		return headerOf(unescape(referer))
	case position == 1 && hasAgent:
		return headerOf(unescape(agent))
	case position == 2 && isAddress(lastHop):
		return headerOf(unescape(hops))
	}
	return Header{}
}

// cutQuoted returns the content of the quoted field that text starts with, and what follows it. ok is false if there is none, or it is cut off.
func cutQuoted(text string) (field, rest string, ok bool) {
	if !strings.HasPrefix(text, `"`) {
		return "", "", false
	}
	for i := 1; i < len(text); i++ {
		switch text[i] {
		case '\\':
			i++
		case '"':
			return text[1:i], text[i+1:], true
		}
	}
	return "", "", false
}

// unescape decodes the escapes of Apache and nginx, such as \" and \x16. It keeps any other backslash.
func unescape(text string) string {
	if !strings.Contains(text, `\`) {
		return text
	}
	decoded := make([]byte, 0, len(text))
	for text != "" {
		c, rest := text[0], text[1:]
		if c == '\\' {
			value, multibyte, tail, err := strconv.UnquoteChar(text, '"')
			if err == nil && !multibyte {
				c, rest = byte(value), tail
			}
		}
		decoded, text = append(decoded, c), rest
	}
	return string(decoded)
}
