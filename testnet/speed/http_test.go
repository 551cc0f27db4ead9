package speed_test

import (
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/process"
)

// Both servers enforce the same limits, none of which denies the load. An allowed request costs a node more than a denied one, as it
// changes a bucket, which is then replicated and saved.
const (
	edgeLimits = `
version: 1
limits:
  - {name: user, capacity: 100, refill_rate: 10, key: {header: X-User}}
  - {name: api-key, capacity: 100, refill_rate: 10, key: {header: X-Api-Key}}
  - {name: org, capacity: 10000, refill_rate: 1000, key: {header: X-Org}}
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
	server {
		listen %s;
		ssl_certificate cert.pem; ssl_certificate_key key.pem;
		ssl_protocols TLSv1.3; ssl_conf_command Ciphersuites TLS_AES_128_GCM_SHA256; # as Go chooses
		location = /v1/check/user { limit_req zone=user burst=100 nodelay; empty_gif; }
		location = /v1/check/all {
			limit_req zone=user burst=100 nodelay;
			limit_req zone=api-key burst=100 nodelay;
			limit_req zone=org burst=10000 nodelay;
			empty_gif;
		}
	}
}`
)

// wrkScript sends the requests of 100,000 users in a random order. With three keys, each user also has an API key and one of 1,000 orgs.
const wrkScript = `
local requests, n, three = {}, 0, %t
function init()
	for i = 1, 100000 do
		local headers = {["X-User"] = "user-" .. i}
		if three then
			headers["X-Api-Key"], headers["X-Org"] = "key-" .. i, "org-" .. i %% 1000
		end
		local j = math.random(i)
		requests[i] = requests[j]
		requests[j] = wrk.format("GET", nil, headers)
	end
end
function request()
	n = n %% #requests + 1
	return requests[n]
end`

// deployment is a way to run the servers.
type deployment struct {
	name, limit string
	nodes       int
	tls         bool
}

// BenchmarkHTTP divides the CPU time of a /v1/check by that of nginx's limit_req. The servers run on one core, and wrk on the other one
// with 32 connections. In a cluster, one node gets all requests, and the CPU time is that of all nodes.
func BenchmarkHTTP(b *testing.B) {
	needs(b, "nginx", "wrk", "taskset")
	for _, d := range []deployment{
		{name: "one-limit", limit: "user", nodes: 1},
		{name: "group", limit: "all", nodes: 1},
		{name: "tls", limit: "user", nodes: 1, tls: true},
		{name: "cluster", limit: "user", nodes: 3},
	} {
		b.Run(d.name, func(b *testing.B) {
			dir := b.TempDir()
			cert, key := certs.New(b, "benchmark").Issue(1, time.Hour)
			writeFile(b, dir, "cert.pem", cert)
			writeFile(b, dir, "key.pem", key)
			script := writeFile(b, dir, "wrk.lua", fmt.Sprintf(wrkScript, d.limit == "all"))
			theirs, ours := d.startNginx(b, dir), d.startNodes(b, dir)
			measure := func(s *server, ns *[]float64) func() float64 {
				s.cpuPerRequest(b, script, d.limit) // creates the buckets
				return func() float64 {
					*ns = append(*ns, s.cpuPerRequest(b, script, d.limit))
					return (*ns)[len(*ns)-1]
				}
			}
			var ourNs, theirNs []float64
			byTurns(b, 9, measure(ours, &ourNs), measure(theirs, &theirNs))
			b.ReportMetric(median(ourNs), "our-ns")
			b.ReportMetric(median(theirNs), "their-ns")
		})
	}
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

func (d deployment) startNodes(b *testing.B, dir string) *server {
	s, config := new(server), edgeLimits
	if d.tls {
		config += "tls: {cert: cert.pem, key: key.pem}\n"
	}
	file := writeFile(b, dir, "edge.yaml", config)
	var join []string
	for i := range d.nodes {
		name, addr, gossip := fmt.Sprint("edge-", i+1), process.FreeAddr(b), process.FreeAddr(b)
		s.start(b, append([]string{process.Binary(b), "--config", file, "--node", name, "--data-dir", filepath.Join(dir, name),
			"--http", addr, "--gossip", gossip, "--grpc", process.FreeAddr(b), "--metrics-port", "0"}, join...)...)
		s.url, join = d.url(addr), []string{"--join", gossip}
		await(b, s.url+"/readyz", "")
	}
	await(b, s.url+"/v1/cluster", strings.Repeat(`"edge-\d".*`, d.nodes))
	return s
}
