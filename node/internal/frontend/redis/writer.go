package redis

import (
	"strconv"
	"strings"
)

// The methods in this file append replies to session.out. These types differ between the protocol
// versions:
//
//	           RESP2              RESP3
//	null       $-1                _
//	map        *2N, then pairs    %N, then pairs
//	verbatim   $LENGTH TEXT       =LENGTH txt:TEXT

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

// failWith appends an error. Clients choose the type of their exception by its code.
func (t *session) failWith(code, text string) {
	t.out = append(append(append(t.out, '-'), code...), ' ')
	t.out = append(append(t.out, oneLine.Replace(text)...), "\r\n"...)
}

// fail appends a generic error.
func (t *session) fail(text string) { t.failWith("ERR", text) }

// say appends a simple string.
func (t *session) say(text string) { t.out = append(append(append(t.out, '+'), text...), "\r\n"...) }

// number appends an integer.
func (t *session) number(n int64) {
	t.out = append(strconv.AppendInt(append(t.out, ':'), n, 10), "\r\n"...)
}

// head appends a type and a length.
func (t *session) head(kind byte, n int) {
	t.out = append(strconv.AppendInt(append(t.out, kind), int64(n), 10), "\r\n"...)
}

// text appends a bulk string.
func (t *session) text(s string) {
	t.head('$', len(s))
	t.out = append(append(t.out, s...), "\r\n"...)
}

func (t *session) bulkStrings(all ...string) {
	for _, s := range all {
		t.text(s)
	}
}

// mapHead starts a map of n pairs.
func (t *session) mapHead(n int) {
	if t.resp3 {
		t.head('%', n)
	} else {
		t.head('*', 2*n)
	}
}

func (t *session) null() {
	if t.resp3 {
		t.out = append(t.out, "_\r\n"...)
	} else {
		t.head('$', -1)
	}
}

// verbatim appends text that is meant to be shown as it is.
func (t *session) verbatim(s string) {
	if !t.resp3 {
		t.text(s)
		return
	}
	const format = "txt:"
	t.head('=', len(format)+len(s))
	t.out = append(append(append(t.out, format...), s...), "\r\n"...)
}
