package speed_test

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
)

const (
	proxyMain = `
daemon off; master_process off; pid nginx.pid; error_log errors.log;
events { worker_connections 1024; }
http {
	access_log off;
	client_body_temp_path t1; proxy_temp_path t2; fastcgi_temp_path t3; uwsgi_temp_path t4; scgi_temp_path t5;
	%s
}`
	limitReqSite = `
limit_req_zone $binary_remote_addr zone=per-ip:1m rate=1000000r/s;
upstream api { server 127.0.0.1:3000; keepalive 32; }
server {
	listen 127.0.0.1:8000;
	proxy_http_version 1.1; proxy_set_header Connection "";
	location / { limit_req zone=per-ip burst=1000000 nodelay; proxy_pass http://api; }
}`
	// bareSite is the smallest nginx config that checks requests with a node. It turns both a
	// denial and an outage into 500.
	bareSite = `
upstream openclaw { server 127.0.0.1:8080; keepalive 32; }
upstream api { server 127.0.0.1:3000; keepalive 32; }
server {
	listen 127.0.0.1:8000;
	proxy_http_version 1.1; proxy_set_header Connection "";
	location / { auth_request /check; proxy_pass http://api; }
	location = /check {
		internal;
		proxy_pass http://openclaw/v1/check/per-ip;
		proxy_pass_request_body off;
		proxy_set_header Connection ""; proxy_set_header Content-Length ""; proxy_set_header X-Forwarded-For $remote_addr;
	}
}`
)

// BenchmarkProxied measures the CPU time of nginx and a node together for a request that nginx
// passes to an API. They share one core. wrk and the API run on the other one, and are not counted.
// Each ratio is the median of its values in short interleaved rounds.
//
// Two identical processes can differ by 7% for as long as they run, so each round starts new ones.
// A node with a Unix socket also switches to the SCHED_BATCH scheduling policy. The row "batch"
// connects to that node over TCP, to measure the policy's effect without the socket's.
func BenchmarkProxied(b *testing.B) {
	needs(b, "nginx", "wrk", "taskset", "timeout")
	api := startSite(b, "1", "server { listen 127.0.0.1:8000; return 200 ok; }")
	basic := shippedSite(b, "nginx-basic.conf")
	full := strings.ReplaceAll(shippedSite(b, "nginx.conf"), "127.0.0.1:3000;", "127.0.0.1:3000; keepalive 32;") // reuse connections to the API, like the others
	sites := []struct {
		name, text string
		hasSocket  bool
	}{{"limit_req", limitReqSite, false}, {"bare", bareSite, false}, {"basic", basic, false}, {"socket", basic, true}, {"batch", basic, true}, {"full", full, false}}
	ns, script := map[string][]float64{}, writeFile(b, b.TempDir(), "wrk.lua", `wrk.path = "/orders/7"`)
	for round := range 5 * *rounds * b.N {
		socket := filepath.Join(b.TempDir(), "http.sock")
		nodes := map[bool]*server{false: startPerIP(b), true: startPerIP(b, "--http-socket", socket)}
		for i := range sites {
			if round%2 == 1 {
				i = len(sites) - 1 - i
			}
			site, node := sites[i], nodes[sites[i].hasSocket]
			upstream := strings.TrimPrefix(node.url, "http://")
			if site.name == "socket" {
				upstream = "unix:" + socket
			}
			proxy := startSite(b, "0", strings.NewReplacer("127.0.0.1:8080", upstream, "127.0.0.1:3000", strings.TrimPrefix(api.url, "http://")).Replace(site.text))
			if site.text != limitReqSite {
				proxy.pids = append(proxy.pids, node.pids...)
			}
			proxy.cpuPerRequest(b, script, 100*time.Millisecond, 0) // opens the connections
			ns[site.name] = append(ns[site.name], proxy.cpuPerRequest(b, script, *roundTime/7, 0))
			proxy.stop()
		}
		nodes[false].stop()
		nodes[true].stop()
	}
	for _, site := range sites {
		b.Logf("%-15s %5.1f µs, %.2f times limit_req", site.name, median(ns[site.name])/1000, medianRatio(ns[site.name], ns["limit_req"]))
	}
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(medianRatio(ns["basic"], ns["bare"]), "basic/bare")
	b.ReportMetric(medianRatio(ns["socket"], ns["basic"]), "socket/basic")
	b.ReportMetric(medianRatio(ns["socket"], ns["batch"]), "socket/batch")
}

// startPerIP runs a node whose limit per-ip allows the load.
func startPerIP(b *testing.B, flags ...string) *server {
	dir, addr := b.TempDir(), process.FreeAddr(b)
	s := &server{url: "http://" + addr}
	limits := writeFile(b, dir, "edge.yaml", "limits: [{name: per-ip, key: ip, capacity: 1000000, refill_rate: 1000000}]")
	s.start(b, append([]string{process.Binary(b), "--config", limits, "--data-dir", filepath.Join(dir, "data"), "--http", addr,
		"--gossip", process.FreeAddr(b), "--grpc", process.FreeAddr(b), "--metrics-port", "0"}, flags...)...)
	await(b, s.url+"/readyz", "")
	return s
}

func shippedSite(b *testing.B, name string) string {
	text, err := os.ReadFile(filepath.Join("../../cmd/openclaw-edge/deploy", name))
	if err != nil {
		b.Fatal(err)
	}
	return string(text)
}

// startSite runs nginx on a free port in place of 8000. A logged error fails the benchmark, because
// a check that fails open looks like a success.
func startSite(b *testing.B, core, site string) *server {
	dir, addr := b.TempDir(), process.FreeAddr(b)
	s := &server{url: "http://" + addr}
	s.add(b, onCore(core, "nginx", "-p", dir, "-c", writeFile(b, dir, "nginx.conf", fmt.Sprintf(proxyMain, strings.ReplaceAll(site, "127.0.0.1:8000", addr)))))
	b.Cleanup(func() {
		if log, err := os.ReadFile(filepath.Join(dir, "errors.log")); err != nil || len(log) > 0 {
			b.Errorf("nginx's error log: %v\n%.1000s", err, log)
		}
	})
	await(b, s.url, "ok")
	return s
}
