package lane

import (
	"bytes"
	"net/http"
	"net/textproto"
	"net/url"
	"slices"
	"strings"
)

// A request for the lane has no body, no escapes in its path, and no header that asks for anything of the connection:
//
//	POST /v1/take/per-user/alice HTTP/1.1        GET /v1/check/per-ip HTTP/1.1
//	Host: 127.0.0.1:8080                         Host: 127.0.0.1:8080
//	                                             X-Forwarded-For: 203.0.113.7
//
// Connections repeat themselves, so what stood in the last request at the same place is not read again.
type request struct {
	http.Request
	buf    []byte // what has come
	size   int    // of the request that is being answered
	fresh  bool   // buf begins with a request
	target string
	lines  []line // of the header; those of this request first
	used   int
}

// line is a line of a header, as it was written and as handlers see it.
type line struct {
	text    string
	written string // of text, the name
	name    string
	values  []string
}

// maxRequest is the longest one.
const maxRequest = 4 << 10

func newRequest(peer string) *request {
	return &request{
		Request: http.Request{Proto: "HTTP/1.1", ProtoMajor: 1, ProtoMinor: 1, Header: http.Header{}, Body: http.NoBody, URL: &url.URL{}, RemoteAddr: peer},
		buf:     make([]byte, 0, maxRequest), fresh: true,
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
	case end < 0 && (len(r.buf) == cap(r.buf) || hasBareEnd(r.buf)):
		return other
	case end < 0:
		return part
	}
	first := bytes.IndexByte(r.buf, '\n')
	if first == 0 || r.buf[first-1] != '\r' || !r.readTarget(r.buf[:first-1], paths) || !r.readHeader(r.buf[first+1:end+2]) {
		return other
	}
	r.size = end + len(headEnd)
	return whole
}

// hasBareEnd tells whether a line ends without \r. Only net/http knows where such a request ends.
func hasBareEnd(b []byte) bool { return bytes.Count(b, []byte("\n")) > bytes.Count(b, []byte("\r\n")) }

// readTarget reads GET /path HTTP/1.1.
func (r *request) readTarget(text []byte, paths []string) bool {
	text, ok := bytes.CutSuffix(text, []byte(" HTTP/1.1"))
	if !ok {
		return false
	}
	if r.target != "" && string(text) == r.target {
		return true
	}
	r.target = string(text)
	method, target, _ := strings.Cut(r.target, " ")
	if method != http.MethodGet && method != http.MethodPost {
		return false
	}
	path, query, hasQuery := strings.Cut(target, "?")
	if hasQuery && query == "" || !isPlain(target) || !slices.ContainsFunc(paths, func(begin string) bool { return strings.HasPrefix(path, begin) }) {
		return false
	}
	r.Method, r.RequestURI = method, target
	*r.URL = url.URL{Path: path, RawQuery: query}
	return true
}

// plain letters mean nothing but themselves in a target.
var plain = func() (is [256]bool) {
	for _, c := range []byte("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/-_.~$&+,:;=@?") {
		is[c] = true
	}
	return is
}()

func isPlain(target string) bool {
	for i := range len(target) {
		if !plain[target[i]] {
			return false
		}
	}
	return true
}

// readHeader reads the lines of a header. Where only values differ from the last one, those are put in place.
func (r *request) readHeader(text []byte) bool {
	before, same := r.used, true
	for r.used = 0; len(text) > 0; r.used++ {
		end := bytes.IndexByte(text, '\n')
		if r.used == len(r.lines) {
			r.lines = append(r.lines, line{values: make([]string, 1)})
		}
		l := &r.lines[r.used]
		if l.text != string(text[:end+1]) {
			name := l.name
			if !l.read(string(text[:end+1])) {
				return false
			}
			same = same && l.name == name && name != "Host"
		}
		text = text[end+1:]
	}
	if same && before == r.used && before > 0 {
		return true
	}
	clear(r.Header)
	r.Host = ""
	for i := range r.lines[:r.used] {
		switch l := &r.lines[i]; {
		case l.name == "Host" && r.Host == "":
			r.Host = l.values[0]
		case r.Header[l.name] != nil || l.name == "Host": // net/http says what two of them mean
			return false
		default:
			r.Header[l.name] = l.values
		}
	}
	return r.Host != ""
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
		if c := value[i]; c < ' ' || c > '~' {
			return false
		}
	}
	l.text, l.written, l.values[0] = text, name, value
	switch l.name {
	case "Connection":
		return strings.EqualFold(value, "keep-alive")
	case "Content-Length":
		return value == "0"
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
