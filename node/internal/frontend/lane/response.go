package lane

import (
	"bytes"
	"net"
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// answer is an http.ResponseWriter that buffers the whole response, and encodes it as net/http does.
type answer struct {
	socket *socket
	header http.Header
	status int
	body   []byte
	out    []byte
	fields []field // sorted by name
	values []byte  // the concatenated values of fields
}

// field is a header field whose value is values[start:end].
type field struct {
	name       string
	start, end int
}

// AddHeader adds a header field without the cost of a map and a string. A handler that uses it must
// not set the same name in Header.
func (w *answer) AddHeader(name string, value []byte) {
	start := len(w.values)
	w.values = append(w.values, value...)
	w.insert(name, start)
}

// insert adds the field whose value is values[start:], after those of the same name. As in
// net/http, line breaks become spaces.
func (w *answer) insert(name string, start int) {
	f := field{name, start, len(w.values)}
	if value := w.values[start:]; bytes.IndexByte(value, '\n') >= 0 || bytes.IndexByte(value, '\r') >= 0 {
		copy(value, oneLine.Replace(string(value)))
	}
	i := len(w.fields)
	for w.fields = append(w.fields, f); i > 0 && w.fields[i-1].name > name; i-- {
		w.fields[i] = w.fields[i-1]
	}
	w.fields[i] = f
}

// NetConn returns the connection, so that a handler that waits can tell whether the client has gone.
func (w *answer) NetConn() net.Conn { return w.socket.Conn }

// IsOpen reports whether the client is known not to have closed the connection. It is cheaper than
// asking NetConn, which a handler must still do if the result is false.
func (w *answer) IsOpen() bool { return w.socket.isOpen() }

func (w *answer) Header() http.Header { return w.header }

func (w *answer) WriteHeader(status int) {
	if w.status == 0 {
		w.status = status
	}
}

func (w *answer) Write(b []byte) (int, error) {
	w.WriteHeader(http.StatusOK)
	w.body = append(w.body, b...)
	return len(b), nil
}

// asksToClose reports whether the handler has set Connection: close.
func (w *answer) asksToClose() bool {
	return len(w.header) > 0 && slices.Contains(w.header["Connection"], "close")
}

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// finish encodes the response, with t as its Date, and resets w for the next request. The result is
// valid until the next call.
func (w *answer) finish(t time.Time) []byte {
	w.WriteHeader(http.StatusOK)
	if len(w.header) > 0 {
		for name, values := range w.header {
			for _, value := range values {
				w.values = append(w.values, value...)
				w.insert(name, len(w.values)-len(value))
			}
		}
		clear(w.header)
	}
	b := w.out[:0]
	b = append(b, statusLine(w.status)...)
	for _, f := range w.fields {
		b = append(append(append(append(b, f.name...), ": "...), textproto.TrimBytes(w.values[f.start:f.end])...), "\r\n"...)
	}
	b = append(append(b, "Date: "...), date(t)...)
	if w.status != http.StatusNoContent {
		b = strconv.AppendInt(append(b, "\r\nContent-Length: "...), int64(len(w.body)), 10)
	}
	b = append(append(b, headEnd...), w.body...)
	w.out = b
	w.body = w.body[:0]
	w.fields = w.fields[:0]
	w.values = w.values[:0]
	w.status = 0
	return b
}

func statusLine(status int) string {
	switch status {
	case http.StatusOK:
		return "HTTP/1.1 200 OK\r\n"
	case http.StatusTooManyRequests:
		return "HTTP/1.1 429 Too Many Requests\r\n"
	}
	return "HTTP/1.1 " + strconv.Itoa(status) + " " + http.StatusText(status) + "\r\n"
}

// second caches the value of the Date header for one Unix second.
type second struct {
	unix int64
	text string
}

var last atomic.Pointer[second]

func date(t time.Time) string {
	if s := last.Load(); s != nil && s.unix == t.Unix() {
		return s.text
	}
	s := &second{t.Unix(), t.UTC().Format(http.TimeFormat)}
	last.Store(s)
	return s.text
}
