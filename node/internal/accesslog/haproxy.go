package accesslog

import (
	"encoding/hex"
	"strings"
	"time"
)

const haproxyTime = "02/Jan/2006:15:04:05.000"

// haproxyRecord is a line of HAProxy's option httplog or httpslog. The address and the status
// precede all that a client controls.
//
//	ADDRESS:PORT [02/Jan/2006:15:04:05.000] FRONTEND BACKEND/SERVER TIMERS STATUS SIZE COOKIE COOKIE STATE CONNECTIONS QUEUES [{HEADERS}] "REQUEST"
type haproxyRecord struct {
	address, time, status string
	rest                  string // what follows the status
}

// set splits a line at the bracket that opens its time, and reports whether it has this format.
func (h *haproxyRecord) set(before, after string) bool {
	var rest, timers string
	h.time, rest, _ = strings.Cut(after, "] ")
	timers, rest = cutWord(skipWords(rest, 2))
	h.status, h.rest = cutWord(rest)
	before = strings.TrimSuffix(before, " ")
	client := before[strings.LastIndexByte(before, ' ')+1:]
	port := strings.LastIndexByte(client, ':')
	h.address = client[:max(0, port)]
	return len(h.time) == len(haproxyTime) && port > 0 && strings.Count(timers, "/") == 4
}

func (h *haproxyRecord) request() (request, error) {
	at, err := time.ParseInLocation(haproxyTime, h.time, time.Local) // HAProxy logs local time, without its zone
	if err != nil || !isPlausible(at) {
		return request{}, errTime
	}
	_, line, _ := strings.Cut(skipWords(h.rest, 3), ` "`)
	line, _, isWhole := strings.Cut(line, `"`)
	if !isWhole { // HAProxy cuts a line at 1024 bytes, which must not hide a request with a long target
		method, rest := cutWord(line)
		target, _ := cutWord(rest)
		line = method + " " + target + " HTTP/1.1"
	}
	method, target, ok := splitRequestLine(line)
	if !ok {
		return request{}, errNoRequest
	}
	return request{time: at.UnixNano(), address: h.address, method: method, target: unescapeHAProxy(target), status: h.status}, nil
}

// header knows no header, because captured headers are logged without their names.
func (*haproxyRecord) header(string) Header { return Header{} }

// unescapeHAProxy decodes escapes such as #22.
func unescapeHAProxy(text string) string {
	if !strings.Contains(text, "#") {
		return text
	}
	parts := strings.Split(text, "#")
	for i, part := range parts[1:] {
		if c, _ := hex.DecodeString(part[:min(2, len(part))]); len(c) == 1 {
			parts[i+1] = string(c) + part[2:]
		} else {
			parts[i+1] = "#" + part
		}
	}
	return strings.Join(parts, "")
}
