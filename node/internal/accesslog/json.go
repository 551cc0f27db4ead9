package accesslog

import (
	"strings"

	"github.com/tidwall/gjson"
)

// jsonFormat lists the JSON paths at which a server logs each attribute. The first path that has a
// value is used.
type jsonFormat struct {
	name                               string
	markers                            []path // a line has this format if it has one of these
	time, ip, method, host, uri, users []path
	status                             []path
	header                             func(j *jsonRecord, name string) Header
}

// jsonFormats are tried in order. A line without any marker is read as the last one.
var jsonFormats = []*jsonFormat{caddy, traefik, envoy, nginx}

var caddy = &jsonFormat{
	name:    "Caddy JSON",
	markers: paths("request.remote_ip", "request.remote_addr", "request.uri"),
	time:    paths("ts"),
	ip:      paths("request.client_ip", "request.remote_ip", "request.remote_addr"),
	method:  paths("request.method"),
	host:    paths("request.host"),
	uri:     paths("request.uri"),
	users:   paths("user_id"),
	status:  paths("status", "response.status"),
	header: func(j *jsonRecord, name string) Header {
		value := j.anyCase("request", "headers", name)
		if !value.Exists() {
			return Header{Known: j.nested("request", "headers").IsObject()} // Caddy logs every header
		}
		return jsonHeader(value)
	},
}

var traefik = &jsonFormat{
	name:    "Traefik JSON",
	markers: paths("RequestMethod", "ClientHost", "StartUTC"),
	time:    paths("StartUTC", "StartLocal", "time"),
	ip:      paths("ClientHost", "ClientAddr"),
	method:  paths("RequestMethod"),
	host:    paths("RequestHost", "RequestAddr"),
	uri:     paths("RequestPath"),
	users:   paths("ClientUsername"),
	status:  paths("DownstreamStatus"),
	header: func(j *jsonRecord, name string) Header {
		value := j.anyCase("request_" + name)
		if !value.Exists() {
			return Header{Known: j.traefikKeeps[name]}
		}
		j.traefikKeeps[name] = true
		return jsonHeader(value)
	},
}

var envoy = &jsonFormat{
	name:    "Envoy Gateway or Istio JSON",
	markers: paths("start_time"),
	time:    paths("start_time"),
	ip:      paths("downstream_remote_address"),
	method:  paths("method"),
	host:    paths(":authority", "authority"),
	uri:     paths("x-envoy-origin-path", "path"),
	status:  paths("response_code"),
	header: func(j *jsonRecord, name string) Header {
		value := j.anyCase(name)
		if !value.Exists() { // Istio's spelling
			value = j.anyCase(strings.ReplaceAll(strings.Replace(name, "X-Request-Id", "request_id", 1), "-", "_"))
		}
		return jsonHeader(value)
	},
}

var nginx = &jsonFormat{
	name:   "nginx or other JSON",
	time:   paths("msec", "time_iso8601", "time_local"),
	ip:     paths("remote_addr"),
	method: paths("request_method", "request"),
	host:   paths("host", "http_host"),
	uri:    paths("request_uri", "request"),
	status: paths("status"),
	header: func(j *jsonRecord, name string) Header {
		return jsonHeader(j.anyCase(nginxVariable(name)))
	},
}

// jsonRecord is a line that is a JSON object.
type jsonRecord struct {
	fields map[string][]path // see Config.Fields
	times  timeParser

	traefikKeeps map[string]bool // the wanted headers that a line has had; Traefik omits absent and dropped headers alike

	format *jsonFormat
	object
}

func newJSONRecord(fields map[string]string) jsonRecord {
	j := jsonRecord{fields: map[string][]path{}, traefikKeeps: map[string]bool{}}
	for name, field := range fields {
		j.fields[name] = paths(field)
	}
	return j
}

// set parses a line into j and detects its format. It reports whether the line is valid JSON.
func (j *jsonRecord) set(text string) bool {
	if !gjson.Valid(text) {
		return false
	}
	j.split(gjson.Parse(text))
	for _, j.format = range jsonFormats {
		if j.first(j.format.markers).Exists() {
			break
		}
	}
	return true
}

// first returns the first non-empty value at the candidate paths. If there is none, it returns an
// empty value that exists in the line, or else the zero Result.
func (j *jsonRecord) first(candidates []path) (empty gjson.Result) {
	for _, p := range candidates {
		value := j.at(p)
		if scalar(value) != "" {
			return value
		}
		if value.Exists() {
			empty = value
		}
	}
	return empty
}

// attribute returns the value of an attribute. It uses the path from Config.Fields if there is one.
// Otherwise it uses the format's default paths, which are in the parameter own.
func (j *jsonRecord) attribute(name string, own []path) gjson.Result {
	mapped := j.fields[name]
	switch {
	case mapped == nil:
		return j.first(own)
	case mapped[0].whole == RemoteUser && j.format.users != nil:
		return j.first(j.format.users)
	}
	return j.first(mapped)
}

func (j *jsonRecord) request() (request, error) {
	f := j.format
	if f == caddy && !isAccessLogger(j.member("logger").Str) {
		return request{}, errNoRequest
	}
	at, ok := j.times.parse(scalar(j.attribute("time", f.time)))
	if !ok {
		return request{}, errTime
	}
	method, target := j.attribute("method", f.method), j.attribute("uri", f.uri)
	r := request{
		time: at, address: scalar(j.attribute("ip", f.ip)), host: scalar(j.attribute("host", f.host)),
		method: methodIn(scalar(method)), target: targetIn(scalar(target)), status: scalar(j.attribute("status", f.status)),
	}
	isRequest := r.method != "" || r.target != ""
	if !method.Exists() && !target.Exists() { // the log format has no method and no target
		isRequest = r.address != "" || j.fields["time"] != nil
	}
	if !isRequest {
		return request{}, errNoRequest
	}
	return r, nil
}

func (j *jsonRecord) header(name string) Header {
	if j.fields[name] != nil {
		return jsonHeader(j.attribute(name, nil))
	}
	return j.format.header(j, name)
}

// isAccessLogger reports whether a logger of Caddy writes the access log. Its error and debug logs
// repeat the request.
func isAccessLogger(name string) bool {
	return name == "" || strings.HasPrefix(name, "http.log.access")
}

// methodIn returns the method from a field that holds either a method or a whole request line.
func methodIn(text string) string {
	if isMethod(text) && text == strings.ToUpper(text) {
		return text
	}
	method, _, _ := splitRequestLine(text)
	return method
}

// targetIn returns the request target from a field that holds either a target or a whole request line.
func targetIn(text string) string {
	if text == "*" || strings.HasPrefix(text, "/") {
		return text
	}
	if _, target, ok := splitRequestLine(text); ok {
		return target
	}
	if strings.HasPrefix(text, "http://") || strings.HasPrefix(text, "https://") {
		return text
	}
	return ""
}

// scalar returns the text of a string, a number or a boolean, or of a list with exactly one such
// item. It returns "" for any other value.
func scalar(value gjson.Result) string {
	if value.IsArray() {
		items := value.Array()
		if len(items) != 1 {
			return ""
		}
		value = items[0]
	}
	switch value.Type {
	case gjson.String:
		return stated(value.Str)
	case gjson.Number, gjson.True, gjson.False:
		return value.Raw
	}
	return ""
}

// jsonHeader converts a logged value, or a list of values, to a Header. An empty list is how older
// versions of Caddy redact credentials.
func jsonHeader(value gjson.Result) (h Header) {
	if !value.Exists() || value.IsObject() {
		return Header{}
	}
	if !value.IsArray() {
		return headerOf(scalar(value))
	}
	items := value.Array()
	h.IsRedacted = len(items) == 0
	for _, item := range items {
		if item.Str == Redacted {
			return Header{IsRedacted: true}
		}
		h.Values, h.Known = append(h.Values, item.String()), true
	}
	return h
}
