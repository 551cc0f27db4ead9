package lane

import (
	"net/http"
	"net/textproto"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// answer is an http.ResponseWriter that keeps an answer until it is whole, and writes it as net/http does.
type answer struct {
	header http.Header
	status int
	body   []byte
	out    []byte
	names  []string
}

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

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// finish is the whole answer to a request that came at t. It is valid until the next one.
func (w *answer) finish(t time.Time) []byte {
	w.WriteHeader(http.StatusOK)
	b := w.out[:0]
	b = append(b, "HTTP/1.1 "...)
	b = append(strconv.AppendInt(b, int64(w.status), 10), ' ')
	b = append(append(b, http.StatusText(w.status)...), "\r\n"...)
	w.names = w.names[:0]
	for name := range w.header {
		w.names = append(w.names, name)
	}
	slices.Sort(w.names)
	for _, name := range w.names {
		for _, value := range w.header[name] {
			if strings.IndexByte(value, '\n') >= 0 || strings.IndexByte(value, '\r') >= 0 {
				value = oneLine.Replace(value)
			}
			b = append(append(append(append(b, name...), ": "...), textproto.TrimString(value)...), "\r\n"...)
		}
	}
	b = append(append(b, "Date: "...), date(t)...)
	if w.status != http.StatusNoContent {
		b = strconv.AppendInt(append(b, "\r\nContent-Length: "...), int64(len(w.body)), 10)
	}
	b = append(append(b, headEnd...), w.body...)
	clear(w.header)
	w.out, w.body, w.status = b, w.body[:0], 0
	return b
}

// second is a date as headers have it.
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
