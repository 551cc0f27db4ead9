package speed_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/process"
)

// Both servers enforce the same limits, none of which denies the load. An allowed request costs a
// node more than a denied one, as it changes a bucket, which is then replicated and saved.
const (
	edgeLimits = `
version: 1
limits:
  - {name: user, capacity: 100, refill_rate: 10, key: {header: X-User}}
  - {name: api-key, capacity: 100, refill_rate: 10, key: {header: X-Api-Key, hash: false}}
  - {name: org, capacity: 10000, refill_rate: 1000, key: {header: X-Org}}
  - {name: one, capacity: 100, refill_rate: 10}
  - {name: writes, capacity: 100, refill_rate: 10, key: {header: X-User}, when: {method: POST, path: /api/**}}
  - {name: large, capacity: 1000000, refill_rate: 1000, key: {header: X-User}}
groups: {all: [user, api-key, org]}
`
	nginxConfig = `
daemon off; master_process off; pid nginx.pid; error_log /dev/null;
events { worker_connections 256; }
http {
	access_log off; keepalive_requests 100000000;
	client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;
	limit_req_status 429;
	limit_req_zone $http_x_user zone=user:64m rate=10r/s;
	limit_req_zone $http_x_api_key zone=api-key:64m rate=10r/s;
	limit_req_zone $http_x_org zone=org:64m rate=1000r/s;
	limit_req_zone $uri zone=one:64m rate=10r/s;
	limit_req_zone $http_x_user zone=large:64m rate=1000r/s;
	server {
		listen %s;
		ssl_certificate cert.pem; ssl_certificate_key key.pem;
		ssl_protocols TLSv1.3; ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256; # as Go chooses
		location = /v1/check/user { limit_req zone=user burst=100 nodelay; empty_gif; }
		location = /v1/check/large { limit_req zone=large burst=1000000 nodelay; empty_gif; }
		location /v1/take/one/ { limit_req zone=one burst=100 nodelay; empty_gif; }
		location = /v1/check/all {
			limit_req zone=user burst=100 nodelay;
			limit_req zone=api-key burst=100 nodelay;
			limit_req zone=org burst=10000 nodelay;
			empty_gif;
		}
	}
}`
)

var (
	rounds    = flag.Int("rounds", 7, "alternating rounds of BenchmarkHTTP; BenchmarkProxied runs five times as many")
	roundTime = flag.Duration("round-time", 2*time.Second, "load in one round of BenchmarkHTTP, in whole seconds; a seventh of it in BenchmarkProxied")
)

// wrkScript sends the requests of 100,000 users in a random order. In the request template, it
// replaces u123 by the user's name. A template that has u123 twice may also have ORG after them,
// which becomes the number of one of 1,000 orgs.
const wrkScript = `
local template, users, n = (%q):gsub("%%%%", "%%%%%%%%"):gsub("u123", "u%%%%d"):gsub("ORG", "%%%%d"), {}, 0
function init()
	math.randomseed(os.time())
	for i = 1, 100000 do
		local j = math.random(i)
		users[i] = users[j]
		users[j] = i
	end
end
function request()
	n = n %% #users + 1
	return template:format(users[n], users[n], users[n] %% 1000)
end`

// deployment is a way to run the servers.
type deployment struct {
	nodes int // each in its own region
	tls   bool
}

// BenchmarkHTTP divides the CPU time of a request by that of nginx's limit_req. The servers run on
// one core, and wrk on the other one with 32 connections. In a cluster, one node gets all requests,
// and the CPU time is that of all nodes.
func BenchmarkHTTP(b *testing.B) {
	needs(b, "nginx", "wrk", "taskset")
	const head = " HTTP/1.1\r\nHost: 127.0.0.1:8080\r\n"
	const user = head + "X-User: u123\r\n"
	for _, row := range []struct {
		name, request string
		deployment
	}{
		{"one-limit", "GET /v1/check/user" + user, deployment{nodes: 1}},
		{"group", "GET /v1/check/all" + user + "X-Api-Key: key-u123\r\nX-Org: org-ORG\r\n", deployment{nodes: 1}},
		{"tls", "GET /v1/check/user" + user, deployment{nodes: 1, tls: true}},
		{"encoded", "POST /v1/take/one/u123%40example.com" + head, deployment{nodes: 1}},
		{"cluster", "GET /v1/check/large" + user, deployment{nodes: 3}},
	} {
		b.Run(row.name, func(b *testing.B) { row.compare(b, row.request+"\r\n") })
	}
}

// compare runs the servers alternately, and reports the ratio of their CPU time per request.
func (d deployment) compare(b *testing.B, request string) {
	dir := b.TempDir()
	cert, key := certs.New(b, "benchmark").Issue(1, time.Hour)
	writeFile(b, dir, "cert.pem", cert)
	writeFile(b, dir, "key.pem", key)
	servers := []*server{d.startNginx(b, dir), d.startNodes(b, process.Binary(b), dir)}
	// nginx gets a GET, because its empty_gif directive rejects a POST. Its return directive would
	// accept one, but skips limit_req.
	asGet := strings.Replace(request, "POST ", "GET ", 1)
	scripts := []string{fmt.Sprintf(wrkScript, asGet), fmt.Sprintf(wrkScript, request)}
	baseline := os.Getenv("OPENCLAW_BASELINE")
	if baseline != "" {
		servers, scripts = append(servers, d.startNodes(b, baseline, dir)), append(scripts, scripts[1])
	}
	load, rest := *roundTime, time.Duration(0)
	if d.nodes > 1 {
		rest = 500 * time.Millisecond // to finish replicating
	}
	measure := func(i int) float64 {
		return servers[i].cpuPerRequest(b, writeFile(b, dir, "wrk.lua", scripts[i]), load, rest)
	}
	for i := range scripts {
		visit := time.Duration(measure(i) * 100_000)                                        // the time to ask for each user once
		servers[i].cpuPerRequest(b, filepath.Join(dir, "wrk.lua"), visit+time.Second, rest) // creates the buckets
	}
	ns := make([][]float64, len(scripts))
	for round := range *rounds * b.N {
		for i := range scripts {
			if round%2 == 1 {
				i = len(scripts) - 1 - i
			}
			ns[i] = append(ns[i], measure(i))
		}
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(medianRatio(ns[1], ns[0]), "of-theirs")
	b.ReportMetric(median(ns[1]), "our-ns")
	b.ReportMetric(median(ns[0]), "their-ns")
	if baseline != "" {
		b.ReportMetric(medianRatio(ns[1], ns[len(ns)-1]), "of-baseline")
	}
}

func medianRatio(a, b []float64) float64 {
	ratios := make([]float64, len(a))
	for i := range a {
		ratios[i] = a[i] / b[i]
	}
	return median(ratios)
}

func (d deployment) url(addr string) string {
	if d.tls {
		return "https://" + addr
	}
	return "http://" + addr
}

func (d deployment) startNginx(b *testing.B, dir string) *server {
	addr := process.FreeAddr(b)
	listen := addr
	if d.tls {
		listen += " ssl"
	}
	s := &server{url: d.url(addr)}
	s.start(b, "nginx", "-p", dir, "-c", writeFile(b, dir, "nginx.conf", fmt.Sprintf(nginxConfig, listen)))
	await(b, s.url+"/v1/check/user", "")
	return s
}

func (d deployment) startNodes(b *testing.B, binary, dir string) *server {
	s, config := new(server), edgeLimits
	if d.tls {
		config += "tls: {cert: cert.pem, key: key.pem}\n"
	}
	file := writeFile(b, dir, "edge.yaml", config)
	var join []string
	for i := range d.nodes {
		name, addr, gossip := fmt.Sprint("edge-", i+1), process.FreeAddr(b), process.FreeAddr(b)
		s.start(b, append([]string{binary, "--config", file, "--node", name, "--data-dir", filepath.Join(b.TempDir(), name),
			"--http", addr, "--gossip", gossip, "--grpc", process.FreeAddr(b), "--metrics-port", "0", "--region", fmt.Sprint("region-", i+1)}, join...)...)
		s.url, join = d.url(addr), []string{"--voters=3", "--join", gossip}
		await(b, s.url+"/readyz", "")
	}
	if d.nodes > 1 {
		await(b, s.url+"/v1/cluster", strings.Repeat(`"edge-\d".*`, d.nodes))
	}
	return s
}
