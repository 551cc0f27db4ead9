package lane

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// request is the request that is being served. Its memory is reused for the next one, except for its strings, which a handler may keep.
//
// Connections repeat themselves, so what stood in the last request at the same place is not read again.
type request struct {
	http.Request
	buf    []byte // what has come
	size   int    // of the request that is being answered
	fresh  bool   // buf begins with a request
	target string
	body   body
	*head          // of this request
	heads  [2]head // without and with a body, because reservations and settlements alternate
}

// head is the last header that was read.
type head struct {
	lines  []line // those of this request first
	used   int
	joined bool // fields has a repeated name, whose values are a copy
	fields http.Header
	host   string
	length int64
}

// body is a request's body in buf.
type body struct{ bytes.Reader }

func (*body) Close() error { return nil }

// line is a line of a header, as it was written and as handlers see it.
type line struct {
	text    string
	written string // of text, the name
	name    string
	values  []string
	length  int64 // of the body, if name is Content-Length
}

const (
	usualRequest = 4 << 10  // bytes that a connection's buffer starts with
	maxRequest   = 32 << 10 // and may grow to: the clients send up to 16 KiB of keys and 8,000 bytes of description
	maxLines     = 100
)

func newRequest(peer string) *request {
	return &request{
		Request: http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Body: http.NoBody, URL: &url.URL{}, RemoteAddr: peer},
		buf:     make([]byte, 0, usualRequest), fresh: true,
		heads: [2]head{{fields: http.Header{}}, {fields: http.Header{}}},
	}
}

// form is what has come so far.
type form uint8

const (
	part form = iota // of a request
	whole
	other // a request for net/http
)

// room is where the next bytes go.
func (r *request) room() []byte { return r.buf[len(r.buf):cap(r.buf)] }

// next forgets the request that was answered.
func (r *request) next() {
	r.buf, r.fresh = r.buf[:copy(r.buf, r.buf[r.size:])], false
}

// hasBegun tells whether a request has. After the first one, net/http waits for four bytes. Some old clients end a POST with an empty line too
// many: of these bytes, line ends do not count then.
func (r *request) hasBegun() bool {
	if !r.fresh && len(r.buf) > 3 {
		r.fresh = true
		for n := 0; n < 4 && len(r.buf) > 0 && r.Method == http.MethodPost && (r.buf[0] == '\r' || r.buf[0] == '\n'); n++ {
			r.buf = r.buf[:copy(r.buf, r.buf[1:])]
		}
	}
	return r.fresh && len(r.buf) > 0
}

var headEnd = []byte("\r\n\r\n")

// read reads the next request, if it has come whole.
func (r *request) read(paths []string) form {
	if !r.hasBegun() {
		return part
	}
	end := bytes.Index(r.buf, headEnd)
	switch {
	case end < 0 && (len(r.buf) == maxRequest || hasBareEnd(r.buf)):
		return other
	case end < 0:
		if len(r.buf) == cap(r.buf) {
			r.buf = append(make([]byte, 0, 2*len(r.buf)), r.buf...)
		}
		return part
	}
	first := bytes.IndexByte(r.buf, '\n')
	r.head = &r.heads[min(1, len(r.buf)-end-len(headEnd))]
	if first == 0 || r.buf[first-1] != '\r' || !r.readTarget(r.buf[:first-1], paths) || !r.readHeader(r.buf[first+1:end+2]) {
		return other
	}
	r.Header, r.Host, r.ContentLength = r.fields, r.host, r.length
	r.size, r.Body = end+len(headEnd), http.NoBody
	if r.ContentLength > 0 {
		if r.ContentLength > int64(len(r.buf)-r.size) { // it may never come: a proxy's check can announce the body of its client
			return other
		}
		r.body.Reset(r.buf[r.size:][:r.ContentLength])
		r.size, r.Body = r.size+int(r.ContentLength), &r.body
	}
	return whole
}

// hasBareEnd tells whether a line ends without \r. Only net/http knows where such a request ends.
func hasBareEnd(b []byte) bool { return bytes.Count(b, []byte("\n")) > bytes.Count(b, []byte("\r\n")) }

// readHeader reads the lines of a header. Where only values differ from the last one, those are put in place.
func (r *head) readHeader(text []byte) bool {
	before, same := r.used, !r.joined
	for r.used = 0; len(text) > 0; r.used++ {
		if r.used == len(r.lines) {
			if r.used == maxLines {
				return false
			}
			r.lines = append(r.lines, line{values: make([]string, 1)})
		}
		l := &r.lines[r.used]
		if n := len(l.text); n == 0 || n > len(text) || l.text != string(text[:n]) {
			name := l.name
			if !l.read(string(text[:bytes.IndexByte(text, '\n')+1])) {
				return false
			}
			same = same && l.name == name && name != "Host" && name != "Content-Length"
		}
		text = text[len(l.text):]
	}
	if same && before == r.used && before > 0 {
		return true
	}
	for i := r.used; i < before; i++ { // so that a head holds the strings of only one request
		r.lines[i].values[0] = ""
		r.lines[i] = line{values: r.lines[i].values}
	}
	return r.fillHeader()
}

// fillHeader sets fields, host and length from the lines.
func (r *head) fillHeader() bool {
	clear(r.fields)
	r.host, r.length, r.joined = "", 0, false
	for i := range r.lines[:r.used] {
		l := &r.lines[i]
		switch earlier := r.fields[l.name]; {
		case l.name == "Host" && r.host == "":
			r.host = l.values[0]
		case l.name == "Host" || l.name == "Content-Length" && earlier != nil: // net/http says what two of them mean
			return false
		case earlier != nil:
			r.fields[l.name], r.joined = slices.Concat(earlier, l.values), true
		case l.name == "Content-Length":
			r.fields[l.name], r.length = l.values, l.length
		default:
			r.fields[l.name] = l.values
		}
	}
	return r.host != ""
}

// read reads one line, as simple as most are.
func (l *line) read(text string) bool {
	name, value, _ := strings.Cut(text, ":")
	value, ok := strings.CutSuffix(value, "\r\n")
	if !ok || name == "" {
		return false
	}
	if name != l.written {
		if strings.ContainsFunc(name, notInName) {
			return false
		}
		l.name = textproto.CanonicalMIMEHeaderKey(name)
	}
	value = trimBlanks(value)
	for i := range len(value) {
		if c := value[i]; c < ' ' && c != '\t' || c == 0x7f {
			return false
		}
	}
	l.text, l.written, l.values[0] = text, name, value
	switch l.name {
	case "Connection":
		return strings.EqualFold(value, "keep-alive")
	case "Content-Length":
		n, err := strconv.ParseUint(value, 10, 31)
		l.length = int64(n)
		return err == nil
	case "Host":
		return value != "" && !strings.ContainsFunc(value, notInHost)
	case "Transfer-Encoding", "Expect", "Upgrade", "Trailer", "Te", "Pragma", "Keep-Alive", "Proxy-Connection", "Http2-Settings":
		return false // their meaning is left to net/http
	}
	return true
}

func trimBlanks(s string) string {
	for s != "" && (s[0] == ' ' || s[0] == '\t') {
		s = s[1:]
	}
	for s != "" && (s[len(s)-1] == ' ' || s[len(s)-1] == '\t') {
		s = s[:len(s)-1]
	}
	return s
}

func notInName(c rune) bool {
	return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '_'
}

func notInHost(c rune) bool { return notInName(c) && c != '.' && c != ':' && c != '[' && c != ']' }
