package frameworks

import (
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// platform imitates the front of a hosting platform.
type platform struct {
	peers         string // the addresses from which it connects
	hops          string // X-Forwarded-For, in which SENT is the visitor's own header
	header, value string // a header that it overwrites
}

var platforms = map[string]platform{
	"Fly.io":                              {"172.16.3.2", "SENT, CLIENT, 192.0.2.10", "Fly-Client-IP", "CLIENT"},
	"Heroku":                              {peers: "10.1.2.3", hops: "SENT, CLIENT"},
	"Render":                              {"10.1.2.3", "SENT, CLIENT, 192.0.2.20, 10.4.5.6", "True-Client-IP", "CLIENT"},
	"Railway":                             {"100.64.0.7", "CLIENT, 192.0.2.30", "X-Real-IP", "CLIENT"},
	"Cloud Run":                           {peers: "169.254.1.1", hops: "SENT,CLIENT"},
	"Google Cloud regional load balancer": {peers: "10.129.0.5", hops: "SENT,CLIENT,192.0.2.10"},
	"Google Cloud global load balancer":   {peers: "35.191.3.4 2600:2d00:1:1::7", hops: "SENT,CLIENT,192.0.2.10"},
	"Vercel":                              {"127.0.0.1", "CLIENT", "X-Real-IP", "CLIENT"},
	"Cloudflare Tunnel":                   {"172.18.0.3 127.0.0.1 ::1", "SENT,CLIENT", "CF-Connecting-IP", "CLIENT"},
	"CloudFront before an ALB":            {"10.0.1.5", "SENT, CLIENT, 192.0.2.40", "CloudFront-Viewer-Address", "CLIENT:4433"},
}

// forward returns the headers that an application gets from a client that has put the address
// forged, if any, into the headers of all platforms.
func (p platform) forward(client, forged string) map[string]string {
	fill := strings.NewReplacer("SENT", forged, "CLIENT", client).Replace
	headers := map[string]string{"X-Forwarded-For": strings.TrimLeft(fill(p.hops), ", ")}
	for _, other := range platforms {
		headers[other.header] = forged
	}
	headers[p.header] = fill(p.value)
	delete(headers, "")
	return headers
}

// readPlatformTable returns the manual's settings. Tests connect from loopback, so that is trusted
// if the row covers the platform's peers.
func readPlatformTable(t *testing.T) map[string]rule {
	page, err := os.ReadFile("../../../cmd/openclaw-edge/docs/integrations/platforms.md")
	must(t, err)
	_, table, _ := strings.Cut(string(page), "| --- | --- | --- |\n")
	table, _, _ = strings.Cut(table, "\n\n")
	rows := map[string]rule{}
	for line := range strings.Lines(table) {
		cells := strings.Split(line, "|")
		name := strings.Trim(cells[1], " †")
		if platforms[name].peers == "" {
			t.Fatalf("%s is not imitated", name)
		}
		row := rule{Header: strings.Trim(cells[3], " `")}
		for _, code := range regexp.MustCompile("`(.*?)`").FindAllStringSubmatch(cells[2], -1) {
			row.Trusted = append(row.Trusted, code[1])
		}
		for peer := range strings.FieldsSeq(platforms[name].peers) {
			if !slices.ContainsFunc(row.networks(), func(n netip.Prefix) bool { return n.Contains(netip.MustParseAddr(peer)) }) {
				t.Fatalf("the row of %s does not trust %s", name, peer)
			}
		}
		row.Trusted = append(row.Trusted, "127.0.0.1/32")
		rows[name] = row
	}
	if len(rows) != len(platforms) {
		t.Fatalf("the table has %d of %d platforms", len(rows), len(platforms))
	}
	return rows
}

// newAddress returns a public address that no other visitor has.
func newAddress(isV6 bool) string {
	n := visitors.Add(1)
	if isV6 {
		return fmt.Sprintf("2001:db8:%x:1:2:3:4:5", n)
	}
	return fmt.Sprintf("198.18.%d.%d", n/256, n%256)
}

// expect sends a request from 127.0.0.1 for each wanted status.
func (a *app) expect(t *testing.T, route string, headers map[string]string, want ...int) {
	t.Helper()
	front := visitor{ip: net.IPv4(127, 0, 0, 1), addr: a.addrs["direct"]}
	for i, status := range want {
		if got := front.get(t, "/"+route+"/", headers).status; got != status {
			t.Fatalf("request %d to %s with %v got %d, want %d\n%s", i+1, route, headers, got, status, a.log.String())
		}
	}
}

// expectWarnings checks that the log consists of one line for each text.
func (a *app) expectWarnings(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		eventually(t, "the warning "+text, func() bool { return strings.Contains(a.log.String(), text) })
	}
	if log := a.log.String(); strings.Count(log, "\n") != len(texts) {
		t.Fatalf("want only the warnings %q, got:\n%s", texts, log)
	}
}

func forwardedFor(hops ...string) map[string]string {
	return map[string]string{"X-Forwarded-For": strings.Join(hops, ", ")}
}

func TestHostingPlatforms(t *testing.T) {
	tier.Integration(t)
	routes := map[string][]rule{
		"plain":     {{Limit: "by-address", Key: "config"}},
		"outside":   {{Limit: "outside", Key: "config"}},
		"own-key":   {{Limit: "outside-user", Key: "number", Header: "X-Real-IP"}},
		"header":    {{Limit: "by-address", Key: "address", Header: "X-Real-IP"}},
		"health":    {{Limit: "roomy", Key: "address", Header: "X-Real-IP"}},
		"untrusted": {{Limit: "outside-user", Key: "number", Header: "X-Real-IP", Trusted: []string{"10.0.0.0/8"}}},
	}
	fronts := map[string]platform{}
	for name, row := range readPlatformTable(t) {
		for _, key := range []string{"address", "config"} {
			route := strings.ReplaceAll(name, " ", "") + key
			row.Limit, row.Key = "by-address", key
			routes[route] = []rule{row}
			fronts[route] = platforms[name]
		}
	}
	n := startNode(t)
	for _, flavor := range flavors {
		t.Run(flavor, func(t *testing.T) {
			t.Parallel()
			a := startApp(t, flavor, "http://"+n.HTTP, routes)
			for route, front := range fronts {
				for i := range 10 {
					client := newAddress(i%2 == 0)
					a.expect(t, route, front.forward(client, ""), http.StatusOK)
					a.expect(t, route, front.forward(client, newAddress(false)), http.StatusOK, http.StatusTooManyRequests)
				}
			}
			a.expect(t, "health", nil, http.StatusOK)
			a.expectWarnings(t)
			checkConditions(t, a)
			checkWrongSettings(t, a)
		})
	}
}

// checkConditions checks that unless: {ip} sees the address in the header, but only from a trusted
// peer.
func checkConditions(t *testing.T, a *app) {
	insider := map[string]string{"X-Real-IP": "100.64.0.1", "X-User": newVisitor("").number}
	a.expect(t, "own-key", insider, 200, 200, 200)
	a.expect(t, "untrusted", insider, 200, 200, 429)
}

func checkWrongSettings(t *testing.T, a *app) {
	proxy := strings.Replace(newAddress(false), "198.18", "100.64", 1)
	a.expect(t, "outside", forwardedFor(proxy), 200, 200, 200)
	a.expectWarnings(t)
	a.expect(t, "outside", forwardedFor(proxy, newAddress(false), proxy), 200, 200, 429)

	headers := forwardedFor(newAddress(false))
	a.expect(t, "header", headers, 200, 200)
	for _, invalid := range []string{"unknown", "192.0.2.1, 192.0.2.2", "2001:db8::1%a, 192.0.2.2", "192.0.2.0/24"} {
		headers["X-Real-IP"] = invalid
		a.expect(t, "header", headers, 429)
	}

	edge := newAddress(false)
	a.expect(t, "plain", forwardedFor(edge), 200, 200)
	for range 50 {
		a.expect(t, "plain", forwardedFor(newAddress(false), edge), 429)
	}
	a.expectWarnings(t, "their proxy is not trusted", "exactly one address in X-Real-IP", "may be a proxy")
}

func TestWarningsAboutUvicorn(t *testing.T) {
	tier.Integration(t)
	t.Setenv("FORWARDED_ALLOW_IPS", "*")
	a := startApp(t, "asgi", "http://"+startNode(t).HTTP, map[string][]rule{
		"outside": {{Limit: "outside", Key: "config", Trusted: []string{"10.0.0.0/8"}}},
		"header":  {{Limit: "roomy", Key: "address", Header: "X-Real-IP"}},
	})
	a.expect(t, "outside", forwardedFor("100.64.0.1", "10.0.0.1"), 200, 200, 200)
	a.expectWarnings(t)
	a.expect(t, "outside", forwardedFor(newAddress(false), newAddress(false)), 200, 200)
	a.expect(t, "header", forwardedFor(newAddress(false)), 200, 200)
	a.expectWarnings(t, "trust every proxy", "which the server has replaced")
}
