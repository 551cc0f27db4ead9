package redis

import (
	"strconv"
	"strings"
	"unsafe"

	"github.com/openclaw/edge/node/access"
)

// session is one client. Its answers are collected in out.
type session struct {
	*Server
	out   []byte
	peer  string
	token string     // as HTTP has it: Bearer TOKEN
	level access.Who // up to here it needs to prove nothing more
	third bool       // it speaks RESP3
	quit  bool
	scratch
}

// answer appends the answer to one command.
func (t *session) answer(words [][]byte) {
	name, rest := words[0], words[1:]
	switch c := findDecisionCommand(name); {
	case c != nil:
		t.may(c.who, func() { c.run(t, rest) })
	case is(name, "POST"), is(name, "GET"), is(name, "Host:"): // a web page makes a browser on this machine send it
		t.fail("this is the port for Redis clients, not for HTTP")
		t.quit = true
	default:
		t.greet(name, rest)
	}
}

// greet answers what clients say before and between commands.
func (t *session) greet(name []byte, rest [][]byte) {
	switch {
	case is(name, "PING") && len(rest) > 0, is(name, "ECHO") && len(rest) > 0:
		t.text(view(rest[0]))
	case is(name, "PING"):
		t.say("PONG")
	case is(name, "HELLO"):
		t.hello(rest)
	case is(name, "AUTH") && len(rest) > 0:
		if t.auth(rest[len(rest)-1]) {
			t.say("OK")
		}
	case is(name, "SELECT") && len(rest) == 1 && view(rest[0]) != "0":
		t.fail("there is one database, 0")
	case is(name, "CLIENT") && len(rest) == 1 && is(rest[0], "ID"):
		t.number(1)
	case is(name, "CLIENT") && len(rest) > 0 && (is(rest[0], "SETINFO") || is(rest[0], "SETNAME")), is(name, "SELECT"):
		t.say("OK")
	case is(name, "INFO"):
		t.text("# Server\r\nredis_version:7.0.0\r\nredis_mode:standalone\r\nloading:0\r\nrole:master\r\n")
	case is(name, "COMMAND"), is(name, "CONFIG"):
		t.head('*', 0)
	case is(name, "QUIT"):
		t.say("OK")
		t.quit = true
	default:
		t.fail("unknown command '" + strings.ToValidUTF8(view(name[:min(len(name), 32)]), "?") + "': this node knows TAKE, CL.THROTTLE, RESERVE, SETTLE, RENEW and CHARGE")
	}
}

// may does what a client is allowed to, or says what it lacks.
func (t *session) may(who access.Who, do func()) {
	if who > t.level {
		if no := t.Gate.Ask(who, access.Loopback(t.Address), t.token, t.peer); no != nil {
			t.out = append(append(append(t.out, "-NOAUTH "...), strings.Replace(no.Detail, "Authorization: Bearer TOKEN", "AUTH TOKEN", 1)...), "\r\n"...)
			return
		}
		t.level = who
	}
	do()
}

func (t *session) auth(token []byte) bool {
	t.token, t.level = "Bearer "+string(token), t.Gate.Free
	for _, who := range []access.Who{access.Open, access.Authorized} {
		if who > t.level && t.Gate.Ask(who, false, t.token, t.peer) == nil {
			t.level = who
		}
	}
	if t.level < access.Authorized {
		t.out = append(t.out, "-WRONGPASS that is not the token of the API\r\n"...)
		return false
	}
	return true
}

func (t *session) hello(words [][]byte) {
	if len(words) > 0 {
		version := view(words[0])
		if version != "2" && version != "3" {
			t.out = append(t.out, "-NOPROTO unsupported protocol version\r\n"...)
			return
		}
		t.third, words = version == "3", words[1:]
	}
	for i := range words {
		if is(words[i], "AUTH") && i+2 < len(words) && !t.auth(words[i+2]) {
			return
		}
	}
	if t.third {
		t.head('%', 6)
	} else {
		t.head('*', 12)
	}
	for _, word := range []string{"server", "redis", "version", "7.0.0", "mode", "standalone", "role", "master", "proto"} {
		t.text(word)
	}
	t.number(map[bool]int64{false: 2, true: 3}[t.third])
	t.text("modules")
	t.head('*', 0)
}

// What follows writes the protocol.

var oneLine = strings.NewReplacer("\r", " ", "\n", " ")

func failure(b []byte, text string) []byte {
	return append(append(append(b, "-ERR "...), oneLine.Replace(text)...), "\r\n"...)
}

func (t *session) fail(text string) { t.out = failure(t.out, text) }

func (t *session) say(text string) { t.out = append(append(append(t.out, '+'), text...), "\r\n"...) }

func (t *session) number(n int64) {
	t.out = append(strconv.AppendInt(append(t.out, ':'), n, 10), "\r\n"...)
}

func (t *session) head(kind byte, n int) {
	t.out = append(strconv.AppendInt(append(t.out, kind), int64(n), 10), "\r\n"...)
}

func (t *session) text(s string) {
	t.head('$', len(s))
	t.out = append(append(t.out, s...), "\r\n"...)
}

func is(word []byte, name string) bool {
	return len(word) == len(name) && strings.EqualFold(view(word), name)
}

// view is the bytes as a text, without a copy. Code that keeps it has to copy it.
func view(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

func texts(words [][]byte) []string {
	all := make([]string, len(words))
	for i, word := range words {
		all[i] = string(word)
	}
	return all
}
