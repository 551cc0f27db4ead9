package accesslog

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// format is a compiled log_format of nginx.
type format struct {
	start     string // the text before the first variable
	variables []variable

	// Indexes into variables, or -1.
	time, address, status, method, host, target, query int
	headers                                            map[string]int

	lastVital int // the index of the last vital variable
}

// variable is a variable of a format, with the text that follows it.
type variable struct {
	name, after string
	kind        kind
	isVital     bool // it says who was answered how and when, so a line must have only one reading of it
}

// kind says which values nginx can write for a variable.
type kind int

const (
	anyText kind = iota // in which quotes are escaped
	word
	hostName
	number
	statusCode
	address
	timestamp
)

var kinds = map[string]kind{
	"remote_addr": address, "realip_remote_addr": address, "server_addr": address, "status": statusCode,
	"time_local": timestamp, "time_iso8601": timestamp, "msec": timestamp,
	"host": hostName, "http_host": hostName, "server_name": hostName,
	"request_method": word, "request_uri": word, "server_protocol": word, "scheme": word, "request_id": word, "ssl_protocol": word, "ssl_cipher": word,
	"body_bytes_sent": number, "bytes_sent": number, "request_length": number, "request_time": number, "remote_port": number, "server_port": number,
	"connection": number, "connection_requests": number, "pid": number,
}

var (
	variableName = regexp.MustCompile(`\$(?:\{(\w+)\}|(\w+))`)
	directive    = regexp.MustCompile(`(?s)^\s*(?:log_format\s+\S+\s+)?(?:escape=(\w+)\s+)?((?:(?:'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*")\s*)+);?\s*$`)
	quotedString = regexp.MustCompile(`(?s)'(?:[^'\\]|\\.)*'|"(?:[^"\\]|\\.)*"`)
	confEscapes  = strings.NewReplacer(`\t`, "\t", `\"`, `"`, `\'`, `'`, `\\`, `\`)
)

// compileFormat accepts a format string, or the whole directive as it stands in nginx.conf. The
// values of fields name variables.
func compileFormat(text string, cfg *Config) (*format, error) {
	if m := directive.FindStringSubmatch(text); m != nil && !strings.HasPrefix(text, `"`) {
		if m[1] == "none" {
			return nil, errors.New("with escape=none, a client can forge whole lines; remove it from log_format")
		}
		text = ""
		for _, quoted := range quotedString.FindAllString(m[2], -1) {
			text += quoted[1 : len(quoted)-1]
		}
	}
	text = strings.ReplaceAll(confEscapes.Replace(strings.TrimRight(text, "\r\n")), "$uri$is_args$args", "$uri")
	if strings.Contains(text, "\n") {
		return nil, errors.New("it has a line break; join the lines, or pass the whole log_format directive with its quotes")
	}
	literals := variableName.Split(text, -1)
	f := &format{start: literals[0], headers: map[string]int{}}
	for i, m := range variableName.FindAllStringSubmatch(text, -1) {
		name := strings.ToLower(m[1] + m[2])
		f.variables = append(f.variables, variable{name: name, after: literals[i+1], kind: kinds[name]})
	}
	if len(f.variables) == 0 {
		return nil, errors.New("it has no variables; pass nginx's log_format in single quotes, such as '$remote_addr [$time_local] \"$request\" $status'")
	}
	for i, v := range f.variables[:len(f.variables)-1] {
		if v.after == "" && v.kind != hostName {
			return nil, fmt.Errorf("nothing separates $%s from $%s", v.name, f.variables[i+1].name)
		}
	}
	return f, f.locate(cfg)
}

// locate finds the variable of each attribute.
func (f *format) locate(cfg *Config) error {
	for _, name := range slices.Sorted(maps.Keys(cfg.Fields)) {
		if f.index(cfg.Fields[name]) < 0 {
			return fmt.Errorf("it has no variable %s, which --field %s names", cfg.Fields[name], name)
		}
	}
	find := func(attribute string, names ...string) int {
		return f.index(append([]string{cfg.Fields[attribute]}, names...)...)
	}
	f.time = find("time", "msec", "time_iso8601", "time_local")
	f.address = find("ip", "remote_addr", "proxy_add_x_forwarded_for")
	f.status = find("status", "status")
	f.method = find("method", "request_method", "request")
	f.host = find("host", "host", "http_host", "server_name")
	f.target = find("uri", "request_uri", "request", "uri")
	f.query = -1
	if f.target == f.index("uri") {
		f.query = f.index("args", "query_string")
	}
	for _, name := range append([]string{"X-Forwarded-For"}, cfg.Headers...) {
		f.headers[name] = find(name, nginxVariable(name))
	}
	f.headers["X-Forwarded-For"] = find("X-Forwarded-For", "http_x_forwarded_for", "proxy_add_x_forwarded_for")
	if f.time < 0 {
		return errors.New("it has no time; it needs $time_local, $time_iso8601 or $msec")
	}
	for _, i := range []int{f.time, f.address, f.status, f.headers["X-Forwarded-For"]} {
		if i >= 0 {
			f.variables[i].isVital = true
			f.lastVital = max(f.lastVital, i)
		}
	}
	return nil
}

// index returns the index of the first of the named variables that the format has, or -1.
func (f *format) index(names ...string) int {
	for _, name := range names {
		name = strings.TrimPrefix(name, "$")
		if i := slices.IndexFunc(f.variables, func(v variable) bool { return v.name == name }); i >= 0 {
			return i
		}
	}
	return -1
}

func nginxVariable(header string) string {
	return "http_" + strings.ReplaceAll(strings.ToLower(header), "-", "_")
}

// formatRecord is a line in a format. A client can put the format's separators into a variable that
// is not quoted, so all readings of a line are compared, and must agree on the vital variables.
type formatRecord struct {
	*format
	times timeParser

	values, trial []string // of the first reading, and of the current attempt
	matched       bool
	isAmbiguous   bool
	budget        int // bytes that may still be scanned, which keeps the time linear
}

func newFormatRecord(f *format) *formatRecord {
	return &formatRecord{format: f, values: make([]string, len(f.variables)), trial: make([]string, len(f.variables))}
}

// set matches a whole line, which may have the prefixes of container tools.
func (r *formatRecord) set(line string) error {
	r.matched = false
	r.isAmbiguous = false
	r.budget = 256*len(line) + 1024
	if strings.HasPrefix(line, "[pod/") { // the first variable might accept it
		line, _ = cutPrefix(line)
	}
	for more := true; more && r.budget >= 0; line, more = cutPrefix(line) {
		if rest, ok := strings.CutPrefix(line, r.start); ok && r.match(0, rest) {
			break
		}
	}
	switch {
	case r.isAmbiguous || r.budget < 0:
		return errAmbiguous
	case !r.matched:
		return errMismatch
	}
	return nil
}

// match tries the readings of text, which starts with variable i. It reports whether there is one.
func (r *formatRecord) match(i int, text string) (found bool) {
	if i == len(r.variables) {
		return strings.TrimLeft(text, " ") == "" && r.accept()
	}
	v := &r.variables[i]
	longest := v.kind.longest(text)
	r.budget -= longest + 1
	window := text[:min(len(text), longest+len(v.after))]
	end := 0
	if v.after == "" {
		end = longest
	}
	for ; end <= longest && r.budget >= 0; end++ {
		skip := strings.Index(window[end:], v.after)
		if skip < 0 {
			break
		}
		end += skip
		r.trial[i] = text[:end]
		if r.isValid(v.kind, text[:end]) && r.match(i+1, text[end+len(v.after):]) {
			found = true
		}
		if found && i > r.lastVital {
			break
		}
	}
	return found
}

// accept keeps the first reading, and compares later ones with it.
func (r *formatRecord) accept() bool {
	if !r.matched {
		r.matched = true
		copy(r.values, r.trial)
		return true
	}
	for i := range r.variables {
		r.isAmbiguous = r.isAmbiguous || r.variables[i].isVital && r.values[i] != r.trial[i]
	}
	return true
}

// longest returns the greatest length that a value at the start of text can have.
func (k kind) longest(text string) int {
	const maxShort = 64
	switch k {
	case anyText:
		return unquotedLength(text)
	case word, hostName:
		text, _ = cutWord(text)
		if k == hostName {
			text, _, _ = strings.Cut(text, "/")
		}
		return unquotedLength(text)
	}
	return unquotedLength(text[:min(len(text), maxShort)])
}

func (r *formatRecord) isValid(k kind, value string) bool {
	switch k {
	case number:
		return strings.Trim(value, "0123456789.-") == ""
	case statusCode:
		return len(value) == 3 && isDigits(value)
	case address:
		return value == "unix:" || isAddress(value)
	case timestamp:
		_, ok := r.times.parse(value)
		return ok
	}
	return true
}

func (r *formatRecord) value(i int) string {
	if i < 0 {
		return ""
	}
	return stated(unescape(r.values[i]))
}

func (r *formatRecord) request() (request, error) {
	at, ok := r.times.parse(r.value(r.time))
	if !ok {
		return request{}, errTime
	}
	q := request{
		time: at, address: r.value(r.address), status: r.value(r.status), host: r.value(r.host),
		method: methodIn(r.value(r.method)), target: targetIn(r.value(r.target)),
	}
	if max(r.method, r.target) >= 0 && cmp.Or(q.method, q.target) == "" {
		return request{}, errNoRequest
	}
	if query := r.value(r.query); query != "" && q.target != "" {
		q.target += "?" + query
	}
	return q, nil
}

func (r *formatRecord) header(name string) Header {
	if r.headers[name] < 0 {
		return Header{}
	}
	return headerOf(r.value(r.headers[name]))
}
