// Package accesslog reads the requests in the access logs of web servers and proxies, in the order of their times.
//
//	lines.go   a file's compression, encoding and lines
//	parser.go  a line's request, in any format
//	text.go    the common and combined formats
//	json.go    the JSON formats
//	object.go  paths in a JSON object
//	time.go    the notations of a time
//	stream.go  one log, line by line
//	log.go     one log, sorted within five minutes
//	merge.go   several logs as one
//
// The format is detected for each line. What a line does not state is unknown, and is never filled in.
package accesslog

import (
	"errors"
	"net/netip"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/openclaw/edge/node/internal/forwarded"
	"github.com/openclaw/edge/node/internal/key"
)

// Formats names the supported formats, for messages.
const Formats = "the common and combined formats of Apache and nginx, with an optional virtual host, " +
	"and the JSON of Caddy, Traefik, Envoy Gateway and nginx's variable names"

// RemoteUser is the field that holds the authenticated user, in every format.
const RemoteUser = "remote_user"

// The reasons for which a line is skipped.
var (
	errFormat    = errors.New("unknown format")
	errJSON      = errors.New("invalid JSON")
	errTime      = errors.New("no valid time")
	errNoRequest = errors.New("no HTTP request")
	errCR        = errors.New("it contains a carriage return; convert the line endings to LF or CRLF")
	errTooLong   = errors.New("longer than 1 MB")
)

// Entry is a logged request. An attribute is zero if the line lacks it, or if Config does not ask for it.
type Entry struct {
	Time    int64 // in Unix nanoseconds
	Client  netip.Addr
	Method  string
	Host    string
	Target  string   // as in the request line
	Headers []Header // in the order of Config.Headers
	Status  int      // of the response, from 100 to 599

	// Peer is the logged address, or the last one if a list is logged. ForwardedFor is the rest of such a list, or else the values of X-Forwarded-For.
	// Unlike Client, they do not depend on Config.Trusted.
	Peer         netip.Addr
	ForwardedFor []string
}

// Header is what a line says about a request header. A header that is known to be absent has no values.
type Header struct {
	Values []string
	Known  bool
}

// Config says which attributes to read, and where they are. Each one that is read costs memory while its line waits to be sorted.
type Config struct {
	Method, Host, Target       bool
	Status, Peer, ForwardedFor bool
	Headers                    []string // canonical names

	// Format is the log_format string of nginx that wrote the log. If it is empty, the format is detected for each line.
	Format string

	// Fields maps time, ip, method, host, uri, status or the canonical name of a header to a dotted JSON path, or to RemoteUser.
	Fields map[string]string

	// Trusted are the proxies whose X-Forwarded-For names the client, if the log has that header.
	Trusted []netip.Prefix
}

// record is a log line that has been recognized as one of the supported formats.
type record interface {
	// request returns the line's attributes, which may refer to the line's memory.
	request() (request, error)
	header(name string) Header
}

// request holds the attributes that all formats have. An empty string means that the attribute is unknown.
type request struct {
	time                          int64
	address, method, host, target string
	status                        string
}

// parser turns lines into entries. It is not safe for concurrent use.
type parser struct {
	cfg  Config
	text textRecord
	json jsonRecord
}

func newParser(cfg Config) *parser {
	return &parser{cfg: cfg, text: textRecord{fields: cfg.Fields}, json: newJSONRecord(cfg.Fields)}
}

// parse returns the entry of a line, which shares no memory with it. The error says why the line has no request.
func (p *parser) parse(line string) (Entry, error) {
	rec, err := p.detect(line)
	if err != nil {
		return Entry{}, err
	}
	r, err := rec.request()
	if err != nil {
		return Entry{}, err
	}
	e := Entry{Time: r.time}
	p.setAddresses(&e, r.address, rec)
	if p.cfg.Status {
		e.Status = parseStatus(r.status)
	}
	if p.cfg.Method {
		e.Method = strings.Clone(r.method)
	}
	if p.cfg.Host {
		e.Host = strings.Clone(hostOf(r))
	}
	if p.cfg.Target {
		e.Target = strings.Clone(r.target)
	}
	e.Headers = make([]Header, len(p.cfg.Headers))
	for i, name := range p.cfg.Headers {
		h := rec.header(name)
		cloneEach(h.Values)
		e.Headers[i] = h
	}
	return e, nil
}

// detect returns the line as a record of its format, which is valid until the next call.
func (p *parser) detect(line string) (record, error) {
	if strings.HasPrefix(line, `{"log":"`) { // Docker's json-file driver
		line = strings.TrimRight(gjson.Get(line, "log").Str, "\r\n")
	}
	unquoted, _, _ := strings.Cut(line, `"`)
	brace := strings.IndexByte(unquoted, '{')
	switch {
	case strings.Contains(line, "\r"): // servers escape CR within a line, so the file must use it as a line ending
		return nil, errCR
	case brace >= 0 && p.json.set(line[brace:]):
		return &p.json, nil
	case p.text.set(line):
		return &p.text, nil
	case brace >= 0:
		return nil, errJSON
	}
	return nil, errFormat
}

// setAddresses finds the client as a node would: it is the rightmost address that is not a trusted proxy. Some servers log a whole X-Forwarded-For list
// as the address.
func (p *parser) setAddresses(e *Entry, address string, rec record) {
	comma := strings.LastIndexByte(address, ',')
	peer, ok := key.ParseAddr(strings.TrimSpace(address[comma+1:]))
	if !ok {
		return
	}
	isProxy := forwarded.Trusts(p.cfg.Trusted, peer)
	var hops []string
	switch {
	case comma >= 0:
		hops = []string{address[:comma]}
	case isProxy || p.cfg.ForwardedFor:
		hops = rec.header("X-Forwarded-For").Values
	}
	e.Client = peer
	if isProxy {
		e.Client = forwarded.Walk(peer, hops, p.cfg.Trusted)
	}
	if p.cfg.Peer {
		e.Peer = peer
	}
	if p.cfg.ForwardedFor {
		cloneEach(hops)
		e.ForwardedFor = hops
	}
}

func cloneEach(values []string) {
	for i, value := range values {
		values[i] = strings.Clone(value)
	}
}

// parseStatus returns an HTTP status, or 0 for any other text.
func parseStatus(text string) int {
	if len(text) != 3 || text[0] < '1' || text[0] > '5' {
		return 0
	}
	status, _ := strconv.Atoi(text) // 0 on an error
	return status
}

// hostOf returns the logged host. If there is none, it returns the host in the target, if that is an absolute URL.
func hostOf(r request) string {
	if r.host != "" || strings.HasPrefix(r.target, "/") {
		return r.host
	}
	_, rest, _ := strings.Cut(r.target, "://")
	if end := strings.IndexAny(rest, "/?#"); end >= 0 {
		return rest[:end]
	}
	return rest
}

// splitRequestLine parses a request line such as "GET /path HTTP/1.1". ok is false for the garbage that servers log when a scanner or a TLS client
// connects.
func splitRequestLine(line string) (method, target string, ok bool) {
	method, target, _ = strings.Cut(line, " ")
	space := strings.LastIndexByte(target, ' ')
	if space > 0 && strings.HasPrefix(target[space+1:], "HTTP/") {
		target, ok = target[:space], true
	} else {
		ok = space < 0 && strings.HasPrefix(target, "/") // HTTP/0.9 has no version
	}
	if !ok || !isMethod(method) {
		return "", "", false
	}
	return method, target, true
}

func isMethod(text string) bool {
	for _, c := range []byte(text) {
		isLetter := 'A' <= c && c <= 'Z' || 'a' <= c && c <= 'z'
		if !isLetter && c != '-' && c != '_' {
			return false
		}
	}
	return stated(text) != ""
}

// stated returns value, or "" if it is the dash that logs use for a missing value.
func stated(value string) string {
	if value == "-" {
		return ""
	}
	return value
}

// headerOf converts a logged value to a Header. An empty value or a dash means absent, and REDACTED means unknown.
func headerOf(value string) Header {
	switch stated(value) {
	case "":
		return Header{Known: true}
	case "REDACTED":
		return Header{}
	}
	return Header{Values: []string{value}, Known: true}
}
