package match

import (
	"cmp"
	"regexp"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/request/key"
)

// Attributes is what a front end knows about the HTTP request that is being limited. Method, Host
// and Target return "" if the attribute was not supplied or is ambiguous.
type Attributes interface {
	Method() string
	Host() string   // as in the Host header
	Target() string // as in the request line: not decoded, and possibly with a query

	// Header returns the values of a header, given its canonical name. A header that is known to be
	// absent has no values.
	Header(name string) (values []string, known bool)
}

// AppView is implemented by Attributes that know how the application's framework sees the request,
// where that differs. Such a view can make a clause uncertain, but never certain: it can satisfy a
// "when" condition, but cannot exempt a request through an "unless" condition.
type AppView interface {
	AppHost() string // "": the same as Host
	AppPaths() []string
}

// maxAppPaths is the maximum number of paths from an AppView that are matched. With more, they are
// treated as one unknown path.
const maxAppPaths = 8

// Request evaluates the rules of several limits on the same Attributes. It reads and parses each
// attribute when a rule first needs it.
type Request struct {
	Attributes Attributes

	hasMethod, hasHost, hasPath bool
	methodText, hostText        string // "": unknown

	ordinary bool // the path has one reading, which is segments[:depth]
	depth    int
	segments [24]string // storage for the segments of an ordinary path
	readings [][]string // the segments of each reading of a path that is not ordinary; empty if the path is unknown
	open     [][]string // path prefixes whose route may continue in a query that was not sent to the node

	variants [pathField + 1][]Request // see variantsOf

	hasAppPaths bool
	appPaths    []Request // one for each path of the AppView; only their path fields are set

	// The last header that was read. The limits of a group tend to test the same one.
	headerName   string
	headerValues []string
	headerKnown  bool
}

func (r *Request) method() string {
	if !r.hasMethod {
		r.hasMethod, r.methodText = true, r.Attributes.Method()
		if strings.ContainsAny(r.methodText, ", \t") { // a proxy has joined repeated headers
			r.methodText = ""
		}
	}
	return r.methodText
}

func (r *Request) host() string {
	if !r.hasHost {
		r.hasHost, r.hostText = true, normalHost(r.Attributes.Host())
	}
	return r.hostText
}

func normalHost(host string) string { return key.NormalHost(host) }

func (r *Request) header(name string) (values []string, known bool) {
	if name != r.headerName {
		r.headerName = name
		r.headerValues, r.headerKnown = r.Attributes.Header(name)
	}
	return r.headerValues, r.headerKnown
}

func (r *Request) parsePath() {
	if !r.hasPath {
		r.hasPath = true
		_, described := r.attribute(api.AttrPath)
		r.setPath(r.Attributes.Target(), described)
	}
}

// parseAppPaths returns the paths of the AppView, if there is one.
func (r *Request) parseAppPaths() []Request {
	if view, ok := r.Attributes.(AppView); ok && !r.hasAppPaths {
		paths := view.AppPaths()
		if len(paths) > maxAppPaths {
			paths = []string{""}
		}
		r.hasAppPaths, r.appPaths = true, make([]Request, len(paths))
		for i, path := range paths {
			r.appPaths[i].hasPath = true
			r.appPaths[i].setPath(path, true)
		}
	}
	return r.appPaths
}

// setPath finds the readings of a target. partial means that its query may have been removed.
func (r *Request) setPath(target string, partial bool) {
	if target == "*" { // Fastify routes it to the root
		r.readings = [][]string{{"*"}, {}}
		return
	}
	path := pathOf(target)
	if path == "" || len(path) > maxPath {
		return
	}
	if confusesExpress(target) {
		r.setExpressPaths(target, partial)
		return
	}
	r.ordinary = isPlain(path)
	for rest := path[1:]; r.ordinary && rest != ""; {
		var segment string
		switch segment, rest, _ = strings.Cut(rest, "/"); {
		case segment == "" || segment == "." || segment == ".." || r.depth == len(r.segments):
			r.ordinary = false
		default:
			r.segments[r.depth] = segment
			r.depth++
		}
	}
	if !r.ordinary {
		r.readings = readingsOf([]string{path})
	}
}

func (r *Request) setExpressPaths(target string, partial bool) {
	routes := expressRoutes{paths: []string{pathOf(target)}, seen: map[[2]string]bool{}}
	routes.visit("", target)
	if routes.work > maxTotal {
		return
	}
	r.readings = readingsOf(routes.paths)
	if partial {
		for _, prefix := range routes.open {
			r.open = append(r.open, split(decodeSegments(prefix)))
		}
	}
}

// isPlain reports whether a path has only characters that all servers leave as they are.
func isPlain(path string) bool {
	for i := range len(path) {
		switch c := path[i]; {
		case c <= ' ' || c > '~': // not visible ASCII
			return false
		case c == '%' || c == '\\' || c == ';' || c == '#': // some servers decode it, convert it, or cut the path there
			return false
		}
	}
	return true
}

// pathOf returns the path of a request target, or "" if it has none or URL parsers disagree on
// where it is.
func pathOf(target string) string {
	path, _, _ := strings.Cut(target, "?")
	if !strings.HasPrefix(path, "/") {
		path = absolutePath(path)
	}
	return path
}

// absolutePath returns the path of an HTTP URL without a query, or "" unless its authority is a
// plain host.
func absolutePath(url string) string {
	scheme, rest, _ := strings.Cut(url, "://")
	host, _, _ := strings.Cut(rest, "/")
	if !strings.EqualFold(scheme, "http") && !strings.EqualFold(scheme, "https") || normalHost(host[len(userInfo.FindString(host)):]) == "" {
		return ""
	}
	return cmp.Or(rest[len(host):], "/")
}

var userInfo = regexp.MustCompile(`^[\w.~:%-]*@`)
