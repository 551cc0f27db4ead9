package accesslog

import (
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/internal/request/key"
)

// textRecord is a line in the common or the combined log format. Extra fields at the end are
// ignored, except for X-Forwarded-For, which nginx's default format appends.
//
//	[HOST] ADDRESS IDENT USER [02/Jan/2006:15:04:05 -0700] "REQUEST" STATUS SIZE ["REFERER" "USER-AGENT" ["X-FORWARDED-FOR"]]
type textRecord struct {
	fields map[string]string // see Config.Fields
	times  timeParser
	words  []string // the fields before the time

	host, address, user, time string
	rest                      string // the rest of the line, starting at the quote that opens the request
	tail                      string // what follows the request; set by the method request
	userAt                    int    // an index in the line from which a client may control the text
	isGuess                   bool   // two fields could hold the client's address

	traefikKeeps [2]bool // a line of Traefik has had a Referer, a User-Agent
}

// Traefik appends these fields to the combined format, and escapes nothing.
var (
	traefikEnd = regexp.MustCompile(`^" \d+ "[^"]*" "[^"]*" \d+ms$`)
	requestEnd = regexp.MustCompile(` HTTP/[\d.]+" (\d+|-) (\d+|-) "`)
)

var (
	combinedEnd  = regexp.MustCompile(`^ \d+ (\d+|-) "[^"]*" "`)
	closedQuotes = regexp.MustCompile(`^([^"]|"([^"\\]|\\.)*")*$`)
	errorLevel   = regexp.MustCompile(`\[(\w*:)?(emerg|alert|crit|error|warn|notice|info|debug|trace)\w*\]`)
)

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

// setClient parses the fields before the time. A user name can contain spaces, and a log collector
// can add a prefix, so the fields are located relative to IDENT, which is almost always a dash.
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
	user := ident + 1
	t.isGuess = false
	if ident > 1 && isIdent(words[1]) && isAddress(words[0]) {
		t.isGuess = endsWithAddress(words[ident-1])
		further := strings.Join(words[listStart(words[:ident]):ident], "")
		if !t.isGuess || !startsWithServer(words[0], words[1], further) {
			ident = 1
		}
	}
	if words[user-1] != "-" {
		user = ident + 1
	}
	if ident == 0 {
		return false
	}
	first := listStart(words[:ident])
	t.address = strings.Join(words[first:ident], "")
	t.user = strings.Join(words[user:], " ")
	if isQuotation(strings.Join(words[:first], " ")) {
		return false
	}
	t.host = virtualHost(words[:first])
	t.userAt = 0
	for _, word := range words[:ident] {
		t.userAt += len(word) + 1
	}
	if t.user == `""` { // Apache's empty user
		t.user = ""
	}
	return true
}

// listStart returns the index at which the comma-separated list at the end of words begins.
func listStart(words []string) int {
	first := len(words) - 1
	for first > 0 && strings.HasSuffix(words[first-1], ",") {
		first--
	}
	return first
}

// isQuotation reports whether the text after a prefix is quoted in another kind of line. An error
// log escapes nothing, so there a client may have closed the quote itself.
func isQuotation(prefix string) bool {
	unquoted, _, hasQuote := strings.Cut(prefix, `"`)
	return hasQuote && (!closedQuotes.MatchString(prefix) || errorLevel.MatchString(unquoted))
}

// isIdent reports whether the word after an address is IDENT, and not a further address or the end
// of a prefix.
func isIdent(word string) bool { return !strings.ContainsAny(word, ".,:|") }

// virtualHost returns the host among the words before the address, or "" if they are only a prefix.
func virtualHost(words []string) string {
	if len(words) == 0 {
		return ""
	}
	last := words[len(words)-1]
	host := stated(strings.Trim(last, `"`))
	if !isHost(host) {
		return ""
	}
	if len(words) == 1 {
		return host
	}
	if !strings.Contains(host, ".") {
		return ""
	}
	rest := strings.Join(words, " ")
	for more := true; more; {
		rest, more = cutPrefix(rest)
	}
	if rest != last {
		return ""
	}
	return host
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
	line, err := t.cutRequest()
	if err != nil {
		return request{}, err
	}
	status, _ := cutWord(strings.TrimPrefix(t.tail, " "))
	method, target, ok := splitRequestLine(unescape(line))
	if !ok {
		return request{}, errNoRequest
	}
	return request{
		time: at, address: t.mapped("ip", t.address), host: t.mapped("host", t.host),
		method: t.mapped("method", method), target: t.mapped("uri", target), status: status,
	}, nil
}

// cutRequest returns the request line, and sets t.tail. If the server does not escape quotes, a
// user name or a target can imitate the end of a request.
func (t *textRecord) cutRequest() (line string, err error) {
	line, t.tail, _ = cutQuoted(t.rest)
	if !strings.Contains(t.tail, " HTTP/") {
		return line, nil
	}
	ends := requestEnd.FindAllStringIndex(t.tail, 2)
	switch {
	case ends == nil:
		return line, nil
	case combinedEnd.MatchString(t.tail[:ends[0][0]]) && !t.isTraefik(): // an extra field holds a request line
		return line, nil
	case len(ends) > 1 || strings.Contains(t.tail[:ends[0][0]], " "):
		return "", errAmbiguous
	}
	end := ends[0][0] + strings.IndexByte(t.tail[ends[0][0]:], '"') // the first quote was part of the target
	line = t.rest[1 : len(t.rest)-len(t.tail)+end]
	t.tail = t.tail[end+1:]
	return line, nil
}

// isTraefik reports whether the line ends with Traefik's fields.
func (t *textRecord) isTraefik() bool {
	if !strings.HasSuffix(t.tail, "ms") {
		return false
	}
	at := len(t.tail)
	for range 5 {
		at = max(0, strings.LastIndexByte(t.tail[:at], '"'))
	}
	return traefikEnd.MatchString(t.tail[at:])
}

// mapped returns the line's user if Config.Fields maps the named attribute to RemoteUser. Otherwise
// it returns the parameter own, the attribute's usual value. JSON paths do not apply to this format.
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
	rest := skipWords(strings.TrimPrefix(t.tail, " "), 2) // the status and the size
	referer, rest, _ := cutQuoted(rest)
	agent, afterAgent, hasAgent := cutQuoted(strings.TrimPrefix(rest, " "))
	hops, _, _ := cutQuoted(strings.TrimPrefix(afterAgent, " "))
	switch {
	case position == 0 && strings.HasPrefix(rest, ` "`): // a single quoted field could be anything
		return t.combinedHeader(position, referer)
	case position == 1 && hasAgent:
		return t.combinedHeader(position, agent)
	case position == 2 && hops != "" && endsWithAddress(hops) && !t.isTraefik():
		return headerOf(unescape(hops))
	}
	return Header{}
}

// combinedHeader converts the Referer or the User-Agent. Traefik drops both by default, so its dash
// means absent only once the log has had a value.
func (t *textRecord) combinedHeader(position int, value string) Header {
	h := headerOf(unescape(value))
	if t.traefikKeeps[position] || !t.isTraefik() {
		return h
	}
	t.traefikKeeps[position] = h.Values != nil
	h.Known = h.Values != nil
	return h
}

// cutQuoted returns the content of the quoted field that text starts with, and what follows it. ok
// is false if there is none, or it is cut off.
func cutQuoted(text string) (field, rest string, ok bool) {
	if !strings.HasPrefix(text, `"`) {
		return "", "", false
	}
	end := 1 + unquotedLength(text[1:])
	if end == len(text) {
		return "", "", false
	}
	return text[1:end], text[end+1:], true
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
