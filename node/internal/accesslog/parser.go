// Package accesslog reads the requests in the access logs of web servers and proxies, in the order
// of their times.
//
//	lines.go      a file's compression, encoding and lines
//	parser.go     a line's request, in any format
//	text.go       the common and combined formats
//	guess.go      the client, if such a line has two readings
//	haproxy.go    HAProxy's format
//	envoy.go      the text formats of Envoy and Istio
//	format.go     a log_format of nginx
//	words.go      the parts of text lines
//	json.go       the JSON formats
//	object.go     paths in a JSON object
//	time.go       the notations of a time
//	stream.go     one log, line by line
//	detection.go  the detected formats, and warnings about them
//	log.go        one log, sorted within five minutes
//	merge.go      several logs as one
//
// The format is detected for each line. What a line does not state is unknown, and is never filled in.
package accesslog

import (
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/tidwall/gjson"

	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/internal/request/netset"
)

// Formats names the supported formats, for messages.
const Formats = "the common and combined formats of Apache and nginx, with an optional virtual host, " +
	"the defaults of HAProxy, Envoy and Istio, and the JSON of Caddy, Traefik, Envoy Gateway, Istio and nginx's variable names"

// RemoteUser is the field that holds the authenticated user, in every format.
const RemoteUser = "remote_user"

// The reasons for which a line is skipped.
var (
	errFormat    = errors.New("unknown format")
	errJSON      = errors.New("invalid JSON")
	errTime      = errors.New("no valid time")
	errNoRequest = errors.New("no HTTP request")
	errCR        = errors.New("it contains a carriage return; convert the line endings to LF or CRLF")
	errArray     = errors.New("the log is a JSON array, but must have one object on each line; convert it with jq -c '.[]'")
	errMismatch  = errors.New("it does not match --format")
	errAmbiguous = errors.New("a field imitates the format's separators, so the line has several readings; log JSON, or quote and escape each field and use --format")
	errTooLong   = errors.New("longer than 1 MB")
)

// Entry is a logged request. An attribute is zero if the line lacks it, or if Config does not ask
// for it.
type Entry struct {
	Time    int64 // in Unix nanoseconds
	Client  netip.Addr
	Method  string
	Host    string
	Target  string   // as in the request line
	Headers []Header // in the order of Config.Headers
	Status  int      // of the response, from 100 to 599

	// Peer is the logged address, or the last one if a list is logged. ForwardedFor has the values
	// of X-Forwarded-For, or else the rest of such a list. Unlike Client, they do not depend on
	// Config.Trusted.
	Peer         netip.Addr
	ForwardedFor []string
}

// Header is what a line says about a request header. A header that is known to be absent has no values.
type Header struct {
	Values []string
	Known  bool

	IsRedacted bool // the request had the header, but its value is not known
}

// Redacted is what logs have in place of a credential.
const Redacted = "REDACTED"

// Config says which attributes to read, and where they are. Each one that is read costs memory
// while its line waits to be sorted.
type Config struct {
	Method, Host, Target       bool
	Status, Peer, ForwardedFor bool
	Headers                    []string // canonical names

	// Format is the log_format string of nginx that wrote the log. If it is empty, the format is
	// detected for each line.
	Format string

	// Fields maps time, ip, method, host, uri, status or the canonical name of a header to a dotted
	// JSON path, or to RemoteUser. With Format, it maps them to variables.
	Fields map[string]string

	// Trusted are the proxies whose X-Forwarded-For names the client, if the log has that header.
	Trusted netset.Set
}

// record is a log line that has been recognized as one of the supported formats.
type record interface {
	// request returns the line's attributes, which may refer to the line's memory.
	request() (request, error)
	header(name string) Header
}

// request holds the attributes that all formats have. An empty string means that the attribute is
// unknown.
type request struct {
	time                          int64
	address, method, host, target string
	status                        string
}

// parser turns lines into entries. It is not safe for concurrent use.
type parser struct {
	cfg     Config
	text    textRecord
	json    jsonRecord
	haproxy haproxyRecord
	envoy   envoyRecord
	custom  *formatRecord // nil without Config.Format

	detected   []detection
	hasGuessed bool // see textRecord.isGuess
}

func newParser(cfg Config) (*parser, error) {
	p := &parser{cfg: cfg, text: textRecord{fields: cfg.Fields}, json: newJSONRecord(cfg.Fields)}
	if cfg.Format == "" {
		return p, nil
	}
	f, err := compileFormat(cfg.Format, &cfg)
	if err != nil {
		return nil, fmt.Errorf("--format: %w", err)
	}
	p.custom = newFormatRecord(f)
	return p, nil
}

// parse returns the entry of a line, which shares no memory with it. The error says why the line
// has no request.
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
	p.noteFormat(rec)
	if p.cfg.Status {
		e.Status = parseStatus(r.status)
	}
	if p.cfg.Method {
		e.Method = cloneMethod(r.method)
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
	if strings.Contains(line, "\r") { // servers escape CR within a line, so the file must use it as a line ending
		return nil, errCR
	}
	if p.custom != nil {
		return p.custom, p.custom.set(line)
	}
	unquoted, _, _ := strings.Cut(line, `"`)
	brace := strings.IndexByte(unquoted, '{')
	if brace >= 0 && p.json.set(line[brace:]) {
		return &p.json, nil
	}
	rec := p.detectText(line, len(unquoted))
	switch {
	case rec != nil:
		return rec, nil
	case brace < 0:
		return nil, errFormat
	case strings.HasSuffix(line, "},") || strings.HasSuffix(line, "}]"):
		return nil, errArray
	}
	return nil, errJSON
}

// detectText returns the record of a text format, or nil. A client can put a line of one format
// into a field of another, so the format whose own fields come first wins. Every format has its
// time before the index firstQuote.
func (p *parser) detectText(line string, firstQuote int) record {
	const maxBrackets = 8 // of prefixes; keeps the time linear
	isCommon := p.text.set(line)
	end := firstQuote
	if isCommon {
		end = min(end, p.text.userAt)
	} else if before, _, found := strings.Cut(line[:end], " - "); found && endsWithAddress(before[strings.LastIndexByte(before, ' ')+1:]) {
		end = len(before) // a user name has damaged a line of the common format
	}
	at := 0
	for range maxBrackets {
		i := strings.IndexByte(line[at:end], '[')
		if i < 0 {
			break
		}
		at += i + 1
		if p.envoy.set(line[at:]) {
			return &p.envoy
		}
		if p.haproxy.set(line[:at-1], line[at:]) {
			return &p.haproxy
		}
	}
	if isCommon {
		return &p.text
	}
	return nil
}

// setAddresses finds the client as a node would: it is the rightmost address that is not a trusted
// proxy. Some servers log a whole X-Forwarded-For list as the address.
func (p *parser) setAddresses(e *Entry, address string, rec record) {
	comma := strings.LastIndexByte(address, ',')
	peer, ok := key.ParseAddr(strings.TrimSpace(address[comma+1:]))
	if !ok {
		return
	}
	isProxy := p.cfg.Trusted.Contains(peer)
	var hops []string
	if isProxy || p.cfg.ForwardedFor {
		hops = p.forwardedFor(address, rec)
	}
	e.Client = peer
	if isProxy {
		e.Client = forwarded.Walk(peer, hops, p.cfg.Trusted.Contains)
	}
	if p.cfg.Peer {
		e.Peer = peer
	}
	if p.cfg.ForwardedFor {
		cloneEach(hops)
		e.ForwardedFor = hops
	}
}

// forwardedFor returns the hops before the peer. They come from the header, or else from the
// address if that is a list.
func (p *parser) forwardedFor(address string, rec record) []string {
	hops := rec.header("X-Forwarded-For").Values
	hasHeader := len(hops) > 0 && hops[0] != address
	if text, ok := rec.(*textRecord); ok && hasHeader {
		hasHeader = text.isForwardedFor(hops[0], p.cfg.Trusted)
	}
	if hasHeader {
		return hops
	}
	if comma := strings.LastIndexByte(address, ','); comma >= 0 {
		return []string{address[:comma]}
	}
	return nil
}

// cloneMethod copies a method, without allocating for the usual ones.
func cloneMethod(method string) string {
	for _, usual := range [...]string{"GET", "POST", "HEAD"} {
		if method == usual {
			return usual
		}
	}
	return strings.Clone(method)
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

// hostOf returns the logged host. If there is none, it returns the host in the target, if that is
// an absolute URL.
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

// splitRequestLine parses a request line such as "GET /path HTTP/1.1". ok is false for the garbage
// that servers log when a scanner or a TLS client connects.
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

// headerOf converts a logged value to a Header. An empty value or a dash means absent.
func headerOf(value string) Header {
	switch stated(value) {
	case "":
		return Header{Known: true}
	case Redacted:
		return Header{IsRedacted: true}
	}
	return Header{Values: []string{value}, Known: true}
}
