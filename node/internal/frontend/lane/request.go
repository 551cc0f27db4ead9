package lane

import (
	"bytes"
	"math/bits"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strconv"
	"strings"
)

// request is the request that is being served. Its memory is reused for the next request, except
// for its strings, which a handler may keep.
//
// Requests on one connection tend to be similar, so a line that equals the same line of the
// previous request is not parsed again.
type request struct {
	http.Request
	buf    []byte // bytes that have been received and not yet consumed
	size   int    // bytes of buf that belong to the current request
	fresh  bool   // buf starts at a request line, with no stray line breaks to skip; see hasBegun
	target string
	body   body
	*head          // the current request's header; points into heads
	heads  [2]head // for requests without and with a body, because reservations and settlements alternate
}

// head is a parsed request header. It is kept as a cache for parsing the next one.
type head struct {
	lines  []line // lines[:used] belong to the current request
	used   int
	joined bool // a header name is repeated, so the fields map holds a copy of its values and cannot be updated in place
	fields http.Header
	host   string
	length int64
}

// body is an io.ReadCloser for a request body that is stored in request.buf.
type body struct{ bytes.Reader }

func (*body) Close() error { return nil }

// line is one header line, both as it was received and in parsed form.
type line struct {
	text    string
	written string // the name as it is spelled in text
	name    string
	values  []string
	length  int64 // the parsed value, if name is Content-Length
}

const (
	usualRequest = 4 << 10  // initial size of a connection's buffer, in bytes
	maxRequest   = 32 << 10 // maximum size; the clients send up to 28,000 bytes of URL and description
	maxLines     = 100
)

func newRequest(peer string) *request {
	return &request{
		Request: http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Body: http.NoBody, URL: &url.URL{}, RemoteAddr: peer},
		buf:     make([]byte, 0, usualRequest), fresh: true,
		heads: [2]head{{fields: http.Header{}}, {fields: http.Header{}}},
	}
}

// form classifies the bytes that have been received so far.
type form uint8

const (
	part     form = iota // an incomplete request
	headOnly             // the complete header of a POST, whose body is incomplete
	whole                // a complete request that the fast path can serve
	other                // a request that must be handed to net/http
)

// room returns the unused part of the buffer, for the next read.
func (r *request) room() []byte { return r.buf[len(r.buf):cap(r.buf)] }

// next discards the request that has been served, and moves any pipelined bytes to the start of the
// buffer.
func (r *request) next() {
	r.buf, r.fresh = r.buf[:copy(r.buf, r.buf[r.size:])], false
}

// hasBegun reports whether the start of a request has been received. It mimics net/http, which
// waits for four bytes before it starts on any request but the first. After a POST, line breaks
// among those four bytes are discarded, because some old clients send an extra empty line.
func (r *request) hasBegun() bool {
	if !r.fresh && len(r.buf) > 3 {
		r.fresh = true
		for n := 0; n < 4 && len(r.buf) > 0 && r.Method == http.MethodPost && isLineBreak(r.buf[0]); n++ {
			r.buf = r.buf[:copy(r.buf, r.buf[1:])]
		}
	}
	return r.fresh && len(r.buf) > 0
}

func isLineBreak(c byte) bool { return c == '\r' || c == '\n' }

var headEnd = []byte("\r\n\r\n")

// read parses the next request if it has been received completely, and reports what the buffer holds.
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
	r.Header = r.fields
	r.Host = r.host
	r.ContentLength = r.length
	r.size, r.Body = end+len(headEnd), http.NoBody
	if r.ContentLength > 0 {
		if r.ContentLength > int64(len(r.buf)-r.size) {
			return r.makeRoomForBody()
		}
		r.body.Reset(r.buf[r.size:][:r.ContentLength])
		r.size, r.Body = r.size+int(r.ContentLength), &r.body
	}
	return whole
}

// makeRoomForBody classifies a request whose body is incomplete. Some clients, such as Python's,
// write it separately. That of a GET may never arrive: a proxy's check can copy its client's
// Content-Length.
func (r *request) makeRoomForBody() form {
	size := int64(r.size) + r.ContentLength
	if r.Method != http.MethodPost || size > maxRequest {
		return other
	}
	if size > int64(cap(r.buf)) {
		r.buf = append(make([]byte, 0, 1<<bits.Len64(uint64(size-1))), r.buf...)
	}
	return headOnly
}

// hasBareEnd reports whether b has a line that ends in \n without \r. Parsing such a request is
// left to net/http.
func hasBareEnd(b []byte) bool { return bytes.Count(b, []byte("\n")) > bytes.Count(b, []byte("\r\n")) }

// readHeader parses the header lines, and reports whether the fast path can serve the request. If
// only values differ from the previous header, it updates them in place instead of rebuilding the map.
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
			same = same && l.name == name && name != "Host"
			if name == "Content-Length" {
				r.length = l.length
			}
		}
		text = text[len(l.text):]
	}
	if same && before == r.used && before > 0 {
		return true
	}
	for i := r.used; i < before; i++ { // release the strings of the previous request's extra lines
		r.lines[i].values[0] = ""
		r.lines[i] = line{values: r.lines[i].values}
	}
	return r.fillHeader()
}

// fillHeader sets fields, host and length from the lines.
func (r *head) fillHeader() bool {
	clear(r.fields)
	r.host = ""
	r.length = 0
	r.joined = false
	for i := range r.lines[:r.used] {
		l := &r.lines[i]
		switch earlier := r.fields[l.name]; {
		case l.name == "Host" && r.host == "":
			r.host = l.values[0]
		case l.name == "Host" || l.name == "Content-Length" && earlier != nil: // net/http handles duplicates of these headers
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

// read parses one header line. It returns false if the line is unusual, or names a header that
// net/http must handle.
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
	l.text = text
	l.written = name
	l.values[0] = value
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

// notInName reports whether the fast path rejects c in a header name.
func notInName(c rune) bool {
	isLetter := 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z'
	isDigit := '0' <= c && c <= '9'
	return !isLetter && !isDigit && c != '-' && c != '_'
}

// notInHost reports whether the fast path rejects c in the value of a Host header.
func notInHost(c rune) bool {
	isHostPunctuation := c == '.' || c == ':' || c == '[' || c == ']'
	return notInName(c) && !isHostPunctuation
}
