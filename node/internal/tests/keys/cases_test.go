package keys

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// limitCase describes a limit to test, and the customers that are blocked meanwhile.
type limitCase struct {
	key    string // as in a config file; "": none
	sized  bool
	exempt string
	blocks []string   // customers, as NAME=VALUE
	values [][]string // the inputs; nil: derive them from the key's sources
}

// namedKeys is the section keys of every config.
const namedKeys = `keys:
  org: {header: X-Org}
  user: {header: X-User}
  team: {query: team}
  email: {query: email, lowercase: true}
  token: {header: Authorization, hash: true}
  net: {ip: true, ipv6_prefix: 48}
  route: {path: 2}
`

var limits = []limitCase{
	{},
	{key: "global", values: singles([]string{"alice", "", "a|b", long(256), overflow})},
	{key: "{header: X-User-ID}"},
	{key: "{header: Authorization, hash: false}"},
	{key: "{header: Authorization, hash: true}"},
	{key: "{header: Proxy-Authorization, hash: false, lowercase: true}", values: singles(bearers)},
	{key: "{query: api_key, hash: false}"},
	{key: "{cookie: session, hash: false}"},
	{key: "{cookie: session, hash: true}", values: singles([]string{"x", "X", "", "a%7Cb", hashOfX, "Bearer x", long(256)})},
	{key: "{header: X-User-ID, lowercase: true}"},
	{key: "{query: api_key, hash: true, lowercase: true}"},
	{key: "ip"},
	{key: "{ip: true, ipv6_prefix: 48}"},
	{key: "{ip: true, ipv6_prefix: 128}", values: singles(addresses)},
	{key: "{path: 2}"},
	{key: "{path: 1, lowercase: true}", values: singles(paths)},
	{key: "{method: true}", values: singles([]string{"GET", "get", "PURGE", "", long(256)})},
	{key: "org", values: singles([]string{"acme", "ACME", "a|b", "", long(256)})},

	{key: "[org, user]"},
	{key: "[org, user, team]"},
	{key: "[ip, user]"},
	{key: "[org, token]"},
	{key: "[email, route]"},
	{key: "[token, net, email]"},
	{key: "[{header: Authorization, hash: false}, {method: true}]", values: [][]string{{"Bearer x", "GET"}, {"x", "get"}, {"Bearer a b", "PURGE"}, {"Bearer x"}}},

	{sized: true, values: singles(sizedTexts)},
	{sized: true, key: "token", values: singles([]string{"Bearer x", hashOfX, long(256)})},
	{sized: true, key: "[ip, user]", values: [][]string{{ipv4, "ann"}, {ipv6, "a|b"}, {ipv4, long(201)}, {ipv4, long(202)}, {ipv4, long(256)}, {ipv4}}},

	{key: "[org, user]", blocks: []string{"org=bad", "user=eve", "org=a|b"}, values: [][]string{
		{"acme", "ann"}, {"bad", "ann"}, {"acme", "eve"}, {"eve", "bad"}, {"BAD", "ann"}, {"a|b", "ann"}, {"a%7Cb", "ann"}, {"bad", ""}, {"bad", "\xff"},
		{"bad", long(251)}, {"bad", long(252)}, {long(256), "eve"}, {"bad"}, {"bad", "ann", "x"},
	}},
	{key: "[token, net, email]", blocks: []string{"token=x", "email=eve@example.com", "net=2001:db8::/32"}, values: [][]string{
		{"y", ipv4, "ann"}, {"Bearer x", ipv4, "ann"}, {hashOfX, ipv4, "ann"}, {"x", ipv4, long(256)}, {"y", ipv4, "Eve@Example.com"},
		{"y", ipv6, "ann"}, {"y", ipv6, long(256)},
	}},
	{key: "[ip, user]", blocks: []string{"ip=" + ipv4, "ip=" + ipv6}, values: addressAndUser},
	{key: "[ip, user]", blocks: networks, values: addressAndUser},
	{key: "[ip, user]", exempt: exempt, values: addressAndUser},
	{key: "[ip, user]", exempt: exempt, blocks: []string{"user=ann", "ip=192.0.2.0/24"}, values: addressAndUser},
	{key: "[user, ip]", blocks: networks, values: [][]string{{"ann", ipv4}, {long(256), ipv4}, {long(256), ipv6}, {ipv4, "198.51.100.1"}}},
	{key: "[user, ip]", exempt: exempt, values: [][]string{{"ann", ipv4}, {long(256), ipv4}, {long(256), ipv6}, {ipv4, "198.51.100.1"}}},
	{key: "[ip, user]", sized: true, blocks: networks, values: [][]string{{ipv4, "ann"}, {ipv4, long(220)}, {ipv4, long(256)}}},
	{key: "[ip, user]", sized: true, exempt: exempt, values: [][]string{{ipv4, "ann"}, {ipv4, long(220)}, {ipv4, long(256)}}},
}

const (
	ipv4     = "203.0.113.7"
	ipv6     = "2001:db8:1:2:3:4:5:6"
	overflow = "\xff\x00\x01"                     // the key of an overflow bucket
	hashOfX  = "2d711642b726b04401627ca9fbac32f5" // how responses show the hashed value x
	exempt   = `[203.0.113.0/24, "2001:db8::/32"]`
)

var (
	networks = []string{"ip=203.0.113.0/24", "ip=2001:db8::/32"}

	// Values for a key with one part.
	texts = []string{
		"alice", "", "Alice", "ÄİẞΣ", " a b ", "a|b", "a%b", "a%7Cb", "a/b?c=d&e+f", ".", "..", "a\xffb", "\x00", overflow, "\xffab",
		long(255), long(256), long(1000), strings.Repeat("Ⱥ", 100), // 200 bytes, but 300 when converted to lower case
		"x", hashOfX, strings.ToUpper(hashOfX), "0123456789abcdef0123456789abcdef", "Bearer x",
	}
	bearers   = []string{"bearer x", "BEARER X", "Bearer   x", "Bearer\tx", " Bearer x ", "Bearer", "Bearer ", "Basic a b", "Bearer " + hashOfX, "Bearer " + long(255)}
	addresses = []string{
		ipv4, ipv4 + ":443", "[" + ipv4 + "]", "203.0.113.007", "203.0.113.0/24", ipv6, "2001:DB8:1:2::", "[" + ipv6 + "]", "[" + ipv6 + "]:443", "fe80::1%eth0",
		"::ffff:" + ipv4, "64:ff9b::" + ipv4, "2001:db8:1:2::/64", "2001:db8:1::/48", "2001:db8::/32", ipv6 + "/128", "::ffff:" + ipv4 + "/128", "not:an:address",
	}
	paths = []string{
		"/", "/v1", "/v1/users", "/v1/users/", "/V1/Users/7", "/v1/users?a=b", "/v1#top", "//v1//users", "/v1/./a/../users", "/../..", "v1/users",
		"/v1%2Fusers/7", "/v1/%75sers", "/v1/%2575", "/v1/%zz", "/v1/%ff", "/a|b", "http://example.com/v1/users/7", "*", "/" + long(254), "/" + long(255),
	}
	// 213 bytes is the longest key that leaves room for the rate suffix.
	sizedTexts = []string{"alice", "", "a|b", "..", "a\x001/1", overflow, long(213), long(214), long(255), long(256)}

	// Values for one part of a composite key.
	textParts    = []string{"", "Ann", "a|b", "a%b", "a%7Cb", "..", "a\xffb", long(256), hashOfX, "Bearer x"}
	addressParts = []string{"", ipv4 + ":443", ipv6, "fe80::1%eth0", "64:ff9b::" + ipv4, "2001:db8:1:2::/64", "nonsense"}
	pathParts    = []string{"", "/V1/users/7?a=b", "/a|b", "/v1/%7C", "/v1/%ff", "/" + long(255)}

	addressAndUser = [][]string{
		{"198.51.100.1", "bob"}, {"198.51.100.1", long(256)}, {ipv4, "ann"}, {ipv4, "a|b"}, {ipv4, "a\xffb"}, {ipv4, long(243)}, {ipv4, long(244)},
		{"::ffff:" + ipv4, long(256)}, {ipv6, "bob"}, {ipv6, long(256)}, {"2001:db8:1:2::/64", "bob"}, {ipv4},
	}
)

func long(n int) string { return strings.Repeat("a", n) }

// join returns the key that a caller writes for some values. It escapes nothing: the values include
// escaped ones.
func join(values []string) string { return strings.Join(values, "|") }

func singles(lists ...[]string) (inputs [][]string) {
	for _, value := range slices.Concat(lists...) {
		inputs = append(inputs, []string{value})
	}
	return inputs
}

// inputs returns the values to test, usually one for each part of the key.
func (c limitCase) inputs(places []string) [][]string {
	switch kind, name := source(places[0]); {
	case c.values != nil:
		return c.values
	case len(places) > 1:
		return compositeInputs(places)
	case kind == "ip":
		return singles(addresses, []string{"alice", "", overflow, hashOfX, long(256)})
	case kind == "path":
		return singles(paths, []string{"", ".", "..", overflow, hashOfX})
	case strings.HasSuffix(name, "Authorization"):
		return singles(texts, bearers)
	}
	return singles(texts)
}

// compositeInputs varies one part at a time, then the total length, then the number of parts.
func compositeInputs(places []string) [][]string {
	ordinary, variants := make([]string, len(places)), make([][]string, len(places))
	for i, place := range places {
		switch kind, _ := source(place); kind {
		case "ip":
			ordinary[i], variants[i] = ipv4, addressParts
		case "path":
			ordinary[i], variants[i] = "/v1/users", pathParts
		default:
			ordinary[i], variants[i] = []string{"acme", "ann", "red"}[i], textParts
		}
	}
	with := func(i int, value string) []string { return slices.Replace(slices.Clone(ordinary), i, i+1, value) }
	inputs := [][]string{ordinary}
	for i := range places {
		for _, value := range variants[i] {
			inputs = append(inputs, with(i, value))
		}
	}
	last := len(places) - 1
	room := 255 - len(join(with(last, "")))
	return append(inputs,
		with(last, long(room)), with(last, long(room+1)), with(last, strings.Repeat("%", 100)), slices.Repeat([]string{long(130)}, len(places)),
		make([]string, len(places)), ordinary[:last], append(slices.Clone(ordinary), "Extra"),
		[]string{""}, []string{"Bearer X"}, []string{ipv6}, []string{hashOfX}, []string{overflow}, []string{long(256)})
}

// source returns the kind and the name in a key source. For header=X-User,hash they are "header"
// and "X-User".
func source(place string) (kind, name string) {
	place, _, _ = strings.Cut(place, ",")
	kind, name, _ = strings.Cut(place, "=")
	return kind, name
}

// omitted reports whether a call is left out because the release's Go calls disagree with each
// other about the key, and are meant to agree:
//
//   - A composite key with the wrong number of parts. Take, Decide and Reset reject it, and the
//     others accept it. All are to use the bucket that Charge uses, so only Charge is recorded.
//   - The key of an overflow bucket. Take, Decide and Reset hash it, and the others use it as it
//     is. All are to hash it, so only Take is recorded. If the number of parts is wrong too, none is.
//
// The release's middleware treats the wrong number of parts, and a key that normalization makes too
// long, as a failure of the node. It is to accept the one and to return 400 for the other, so
// neither is recorded.
//
// Neither rule of the list applies to a key that is empty or too long, which all of them reject for
// a composite limit.
func (f *fixture) omitted(call, key string) bool {
	if call == "Middleware" { // it hashes a long key first
		key = string(api.AppendKey(nil, key))
		return key != "" && (len(f.inPath(key)) > 255 || len(f.names) > 1 && strings.Count(key, "|") != len(f.names)-1)
	}
	if !slices.Contains([]string{"Take", "Check", "Decide", "Reset", "Reserve", "Charge", "Credit", "Look"}, call) {
		return false
	}
	normal := f.inPath(key)
	wrongParts := len(f.names) > 1 && strings.Count(key, "|") != len(f.names)-1
	switch {
	case key == "" || len(normal) > 255:
		return false
	case len(normal) == len(overflow) && normal[0] == overflow[0]:
		return wrongParts || call != "Take"
	}
	return wrongParts && call != "Charge"
}

// inPath returns the key of the bucket that a URL path names.
func (f *fixture) inPath(key string) string {
	if len(f.limit.Keys) == 0 {
		return "global"
	}
	return rewritten(f.places, key)
}

// settings returns what the config says about the limit's key.
func (c limitCase) settings() (all []string) {
	if c.key != "" {
		all = append(all, "key: "+c.key)
	}
	if c.sized {
		all = append(all, "sized_by: caller")
	}
	if c.exempt != "" {
		all = append(all, "exempt: "+c.exempt)
	}
	return all
}

func (c limitCase) String() string {
	all := c.settings()
	if c.key == "" {
		all = append(all, "no key")
	}
	if c.blocks != nil {
		all = append(all, "blocked: "+strings.Join(c.blocks, " "))
	}
	return strings.Join(all, ", ")
}
