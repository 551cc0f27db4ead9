package deploy_test

import (
	"fmt"
	"net/http/httptest"
	"slices"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// nginxLocations holds location blocks that override the shipped settings. OTHER stands for the
// address of a second API.
const nginxLocations = `
location /admin { set $openclaw_limit per-ip; set $openclaw_realm Admins; auth_basic_user_file admins; proxy_pass http://api; }
location /members { set $openclaw_limit per-ip; set $openclaw_anon $openclaw_preflight; proxy_pass http://api; }
location /literal { set $openclaw_limit per-ip; auth_basic Admins; auth_basic_user_file admins; proxy_pass http://api; }
location /prefix/ { set $openclaw_limit per-ip; proxy_pass http://api/v2/; }
location ~ ^/capture/(.*) { set $openclaw_limit per-ip; proxy_pass http://api/v3/$1; }
location /other { set $openclaw_limit per-ip; proxy_pass http://OTHER; }
location /public { set $openclaw_limit per-ip; auth_basic off; proxy_pass http://api; }
location /unchecked { auth_request off; proxy_pass http://api; }
location /unlimited { auth_request off; set $openclaw_limit ""; proxy_pass http://api; }
location /health { auth_request off; auth_basic off; proxy_pass http://api; }
location /closed { set $openclaw_limit per-ip; deny all; proxy_pass http://api; }
location /page { set $openclaw_limit per-ip; error_page 401 /public; proxy_pass http://api; }
location /named { set $openclaw_limit per-ip; error_page 401 = @login; proxy_pass http://api; }
location @login { auth_request off; auth_basic off; proxy_pass http://api; }
location / {`

func TestNginxLocationsKeepTheirSettings(t *testing.T) {
	binary := tier.Tool(t, "nginx")
	w, other := newProxied(t, &proxied[0], binary), newHeaderRecorder(t)
	w.write("accounts", w.accounts)
	w.write("admins", "root:{PLAIN}secret\n")
	w.limits = "limits: [{name: per-ip, key: ip, capacity: 3, refill_rate: 1/d}, {name: per-user, key: {header: X-User-ID}, capacity: 1000, refill_rate: 1/d}]"
	address, stopNode := w.startNode(false)
	w.replace("\n    location / {", nginxLocations)
	w.replace("OTHER", other.Listener.Addr().String())
	w.replace("default API;", `default "Acme API";`)
	w.shipped = w.read()
	changes := slices.Concat([]string{"#user ", "", "#peruser ", "", w.node, address}, longTimeouts)
	w.with(changes...)

	as := func(name, password string) []string { return []string{"Authorization", login(name, password)} }
	alice, root, guess := as("alice", "secret"), as("root", "secret"), as("alice", "guess")
	serves := func(nodeIsUp bool) {
		for i, c := range []struct {
			path                 string
			headers              []string
			status               int
			limit, user, apiPath string
		}{
			{"/", alice, 200, "per-user", "alice", "/"},
			{"/", guess, 401, "per-ip", "", ""},
			{"/", nil, 401, "per-ip", "", ""},
			{"/admin", alice, 401, "per-ip", "", ""},
			{"/admin", root, 200, "per-user", "root", "/admin"},
			{"/literal", alice, 401, "per-ip", "", ""},
			{"/literal", root, 200, "per-ip", "", "/literal"},
			{"/prefix/a", alice, 200, "per-user", "alice", "/v2/a"},
			{"/capture/a", alice, 200, "per-user", "alice", "/v3/a"},
			{"/other", alice, 200, "per-user", "", ""},
			{"/public", nil, 200, "per-ip", "", "/public"},
			{"/public", guess, 200, "per-ip", "", "/public"},
			{"/unchecked", alice, 200, "", "alice", "/unchecked"},
			{"/unchecked", guess, 401, "per-ip", "", ""},
			{"/unlimited", alice, 200, "", "alice", "/unlimited"},
			{"/unlimited", guess, 401, "", "", ""},
			{"/health", guess, 200, "", "", "/health"},
			{"/closed", alice, 403, "", "", ""},
			{"/page", guess, 401, "per-ip", "", "/public"},
			{"/named", guess, 200, "", "", "/named"},
		} {
			r := w.call(from(fmt.Sprint("127.0.3.", i+1)), "GET", c.path, "", c.headers...)
			limit := ""
			if m := policyName.FindStringSubmatch(r.header.Get("RateLimit-Policy")); m != nil {
				limit = m[1]
			}
			wrongLimit := nodeIsUp && limit != c.limit
			wrongPath := c.apiPath != "" && r.body != "GET "+c.apiPath+" "
			if r.status != c.status || r.header.Get("X-Seen-User") != c.user || wrongLimit || wrongPath {
				t.Errorf("node up: %t: %+v, want %+v", nodeIsUp, r, c)
			}
		}
		other.expect(t, "the second API", map[string]string{"X-User-ID": "alice"})
	}
	serves(true)

	for range 3 {
		w.expect(401, "per-ip", "127.0.0.2", "GET /admin", guess...)
	}
	w.deniesAlike("127.0.0.2", "GET /admin", guess, root)
	w.deniesAlike("127.0.0.2", "GET /", guess, alice)

	stopNode()
	serves(false)

	w.with(slices.Concat([]string{"#anon ", ""}, changes)...)
	w.expect(200, "", "127.0.0.4", "GET /")
	w.expect(401, "", "127.0.0.4", "GET /members")
	w.expect(200, "", "127.0.0.4", "GET /members", alice...)

	w.shipped = strictVariant(w.shipped)
	w.with(changes...)
	for _, headers := range [][]string{alice, guess} {
		if r := w.expect(503, "", "127.0.0.3", "GET /", headers...); !slices.Equal(r.header.Values("WWW-Authenticate"), []string{`Basic realm="Acme API"`}) {
			t.Errorf("failing closed with %q: %+v, want one challenge", headers, r)
		}
	}
}

func TestNginxBasicFile(t *testing.T) {
	binary := tier.Tool(t, "nginx")
	basic := proxied[0]
	basic.file = "nginx-basic.conf"
	w, c := newProxied(t, &basic, binary), from("127.0.0.2")
	with := func(changes ...string) { w.with(append(changes, longTimeouts...)...) }

	with("location / {", "location /closed { deny all; } location / {")
	for i, want := range []int{200, 200, 200, 429} {
		r := w.call(c, "POST", "/a?cost=3", "body", "X-Forwarded-For", fmt.Sprint("192.0.2.", i), "X-User-ID", "forged")
		hasRetryAfter := r.header.Get("Retry-After") != ""
		wrongBody := want == 200 && r.body != "POST /a?cost=3 body"
		if r.status != want || hasRetryAfter != (want == 429) || r.header.Get("X-Seen-User") != "" || wrongBody {
			t.Errorf("request %d: %+v, want %d", i, r, want)
		}
	}
	for path, want := range map[string]int{"/closed": 403, "/forbidden": 403, "/broken": 500} {
		if r := w.call(from("127.0.0.4"), "GET", path, ""); r.status != want {
			t.Errorf("%s: %+v, want %d", path, r, want)
		}
	}
	w.staysClosedForLargeRequests()

	with("per-ip", "per-user")
	w.expect(400, "", "127.0.0.4", "GET /", "X-User-ID", "forged")
	with("per-ip", "unknown")
	w.expect(500, "", "127.0.0.4", "GET /")

	node := newHeaderRecorder(t)
	with(w.node, node.Listener.Addr().String())
	w.call(c, "PUT", "/a?b", "body", append([]string{"Host", "shop.example", "X-Tier", "free"}, forged...)...)
	node.expect(t, "node", map[string]string{"X-Original-Method": "PUT", "X-Original-URI": "/a?b", "X-Forwarded-Host": "shop.example", "X-Tier": "free"})
	node.Close()
	w.expect(200, "", "127.0.0.2", "POST /")

	hung := httptest.NewUnstartedServer(nil)
	defer hung.Close()
	w.with(w.node, hung.Listener.Addr().String())
	w.expect(200, "", "127.0.0.2", "POST /")
}
