package deploy_test

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/tier"
)

// unlimited has each proxy's config without a rate limit, as its own documentation would write it.
var unlimited = map[string]string{
	"nginx": `map $http_upgrade $connection_upgrade { default upgrade; "" close; }
server {
    listen 127.0.0.1:8000;
    location / {
        proxy_pass http://127.0.0.1:3000;
        proxy_http_version 1.1;
        proxy_set_header Upgrade $http_upgrade;
        proxy_set_header Connection $connection_upgrade;
    }
}
`,
	"caddy": "http://127.0.0.1:8000 {\n\treverse_proxy 127.0.0.1:3000\n}\n",
	"haproxy": `defaults
    mode http
    timeout connect 5s
    timeout client 30s
    timeout server 30s
listen public
    bind 127.0.0.1:8000
    server api1 127.0.0.1:3000
`,
	"traefik": "http:\n  routers: {api: {rule: PathPrefix(`/`), service: api}}\n  services: {api: {loadBalancer: {servers: [url: 'http://127.0.0.1:3000']}}}\n",
}

// With its shipped config, each proxy must handle traffic just as it does without rate limiting.
// The test covers each rate limit check that the config offers, and failing open while the node is
// down.
func TestShippedFilesBreakNoTraffic(t *testing.T) {
	tier.Integration(t)
	basic := proxied[0]
	basic.file = "nginx-basic.conf"
	for _, p := range append(slices.Clone(proxied), basic) {
		t.Run(p.file, func(t *testing.T) {
			binary := proxyBinary(t, p.program)
			w := newTraffic(newProxied(t, &p, binary))
			want := w.send(strings.NewReplacer("http://127.0.0.1:8000", w.url, "127.0.0.1:8000", w.front()).Replace(unlimited[p.program]))
			for kind, outcome := range want {
				if !strings.HasPrefix(outcome, "200 ") && !strings.HasPrefix(outcome, "101 ") {
					t.Fatalf("%s without a limit: %s", kind, outcome)
				}
			}

			w.compare("one check", want, "per-ip", "many")
			if counted := w.counted(); counted < len(want) {
				t.Errorf("the node has counted %d of %d requests", counted, len(want))
			}
			if p.file != basic.file {
				w.compare("two checks", want, slices.Concat([]string{"per-ip", "many"}, w.checksAfterLogin("open"))...)
			}
			if p.program != "traefik" { // Traefik always fails closed
				w.stopNode()
				w.compare("no node", want)
			}
		})
	}
}

// traffic sends requests of many kinds through a proxy.
type traffic struct {
	*proxiedAPI
	backend *httptest.Server
	proceed chan struct{} // lets a stream of events continue
	spoofed atomic.Bool   // the backend has received a forged header
}

func newTraffic(w *proxiedAPI) *traffic {
	w.write("accounts", w.accounts)
	w.stopNode()
	w.limits = strings.Replace(w.limits, "limits:\n", "limits:\n  - {name: many, capacity: 1000, window: lifetime, key: ip}\n", 1)
	old := w.node
	w.node, w.stopNode = w.startNode(false)
	w.shipped = strings.ReplaceAll(w.shipped, old, w.node)

	tr := &traffic{proxiedAPI: w, proceed: make(chan struct{}, 1)}
	tr.backend = httptest.NewServer(tr)
	w.Cleanup(tr.backend.Close)
	return tr
}

func (w *traffic) front() string { return strings.TrimPrefix(w.url, "http://") }

// counted returns how many requests the limit named "many" has counted.
func (w *traffic) counted() int {
	var bucket api.Bucket
	text, err := exec.CommandContext(w.Context(), "curl", "-s", w.node+"/v1/buckets/many/127.0.0.1").Output()
	if err == nil {
		err = json.Unmarshal(text, &bucket)
	}
	if err != nil {
		w.Fatal(err)
	}
	return int(bucket.Used)
}

// ServeHTTP is the API. It echoes a WebSocket's bytes, sends two events, or describes the request.
func (w *traffic) ServeHTTP(rw http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-User-ID") == "forged" {
		w.spoofed.Store(true)
	}
	switch r.URL.Path {
	case "/socket":
		if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") || !strings.EqualFold(r.Header.Get("Connection"), "upgrade") {
			http.Error(rw, "not a WebSocket handshake", http.StatusUpgradeRequired)
			return
		}
		conn, in, err := http.NewResponseController(rw).Hijack()
		if err != nil {
			return
		}
		defer conn.Close()
		fmt.Fprint(conn, "HTTP/1.1 101 Switching Protocols\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n",
			"Sec-WebSocket-Accept: ICX+Yqv66kxgM0FcWaLWlFLwTAI=\r\n\r\n")
		_, _ = io.Copy(conn, in) // until the client closes
	case "/events":
		rw.Header().Set("Content-Type", "text/event-stream")
		rw.Header().Set("X-Accel-Buffering", "no")
		fmt.Fprint(rw, "data: first\n\n")
		_ = http.NewResponseController(rw).Flush() // the client notices a failure
		select {
		case <-w.proceed:
			fmt.Fprint(rw, "data: second\n\n")
		case <-r.Context().Done():
		}
	default:
		hash := sha256.New()
		size, err := io.Copy(hash, r.Body)
		fmt.Fprintf(rw, "%s %s, %d bytes, %x, %v", r.Proto, r.Method, size, hash.Sum(nil), err)
	}
}

// compare runs the proxy with its shipped config, edited by the pairs in oldnew, and checks that
// each kind of request has the outcome in want.
func (w *traffic) compare(variant string, want map[string]string, oldnew ...string) {
	w.spoofed.Store(false)
	got := w.send(strings.NewReplacer(append(oldnew, longTimeouts...)...).Replace(w.shipped))
	for _, kind := range slices.Sorted(maps.Keys(want)) {
		if got[kind] != want[kind] {
			w.Errorf("%s, %s: got %s, want %s", variant, kind, got[kind], want[kind])
		}
	}
	if w.spoofed.Load() {
		w.Errorf("%s: a forged header has reached the API", variant)
	}
}

// send runs the proxy with a config, and returns the outcome of each kind of request.
func (w *traffic) send(config string) map[string]string {
	backend := w.backend.Listener.Addr().String()
	config = strings.NewReplacer(w.api.Listener.Addr().String(), backend, "127.0.0.1:3000", backend,
		"location / {", "location / { client_max_body_size 50m;").Replace(config)
	upload := bytes.Repeat([]byte("0123456789"), 300_000)
	outcomes := map[string]string{}
	for _, version := range []string{"HTTP/1.1", "HTTP/2"} {
		var protocols http.Protocols
		protocols.SetHTTP1(version == "HTTP/1.1")
		protocols.SetUnencryptedHTTP2(version == "HTTP/2")
		w.restart(config, protocols.UnencryptedHTTP2())
		transport := &http.Transport{Protocols: &protocols, ExpectContinueTimeout: patience}
		outcomes[version+" GET"] = w.exchange(transport, "GET /", nil, readAll)
		outcomes[version+" upload"] = w.exchange(transport, "POST /", bytes.NewReader(upload), readAll)
		outcomes[version+" body of unknown length"] = w.exchange(transport, "POST /", io.MultiReader(bytes.NewReader(upload)), readAll)
		// This body has no Content-Length. With one, a proxy written in Go sometimes cuts off a
		// streamed response, even without a rate limit: it closes the request body while its
		// transport still looks for the end (golang.org/issue/40747).
		outcomes[version+" server-sent events"] = w.exchange(transport, "POST /events", io.MultiReader(strings.NewReader("{}")), w.readEvents)
		if protocols.HTTP1() {
			outcomes[version+" upload after 100 Continue"] = w.exchange(transport, "PUT /", bytes.NewReader(upload), readAll, "Expect", "100-continue")
			for _, name := range []string{"websocket", "WebSocket"} {
				outcomes[name] = w.exchange(transport, "GET /socket", nil, echo, "Connection", "keep-alive, Upgrade", "Upgrade", name,
					"Sec-WebSocket-Version", "13", "Sec-WebSocket-Key", "AAAAAAAAAAAAAAAAAAAAAA==")
			}
		}
		transport.CloseIdleConnections()
	}
	return outcomes
}

// restart runs the proxy with a config. HAProxy and Traefik always accept HTTP/2 without TLS.
func (w *traffic) restart(config string, http2 bool) {
	switch {
	case http2 && w.program == "nginx":
		config = strings.Replace(config, "listen "+w.front(), "listen "+w.front()+" http2", 1)
	case http2 && w.program == "caddy":
		config = "{\n\tservers {\n\t\tprotocols h1 h2 h2c\n\t}\n}\n" + config
	}
	w.stop()
	w.write(w.config, config)
	w.start()
}

// exchange sends a request, and returns the status of the response together with the text that the
// callback named use returns for the response body.
func (w *traffic) exchange(via http.RoundTripper, line string, body io.Reader, use func(io.Reader) (string, error), headers ...string) string {
	ctx, cancel := context.WithTimeout(w.Context(), patience)
	defer cancel()
	method, path, _ := strings.Cut(line, " ")
	req, err := http.NewRequestWithContext(ctx, method, w.url+path, body)
	if err != nil {
		w.Fatal(err)
	}
	for pair := range slices.Chunk(append(headers, "X-User-ID", "forged", "Authorization", login("alice", "secret")), 2) {
		req.Header.Set(pair[0], pair[1])
	}
	resp, err := via.RoundTrip(req)
	if err != nil {
		return err.Error()
	}
	defer resp.Body.Close()
	context.AfterFunc(ctx, func() { resp.Body.Close() }) // the context does not end an upgraded connection
	text, err := use(resp.Body)
	if err != nil {
		return fmt.Sprintf("status %d, then %v", resp.StatusCode, err)
	}
	return fmt.Sprintf("%d over %s: %.200s", resp.StatusCode, resp.Proto, text)
}

func readAll(body io.Reader) (string, error) {
	text, err := io.ReadAll(body)
	return string(text), err
}

// readEvents reads a stream of events. The API sends the second event only after the first has been
// read, so a proxy that buffers fails.
func (w *traffic) readEvents(body io.Reader) (string, error) {
	in := bufio.NewReader(body)
	first, err := in.ReadString('\n')
	if err != nil || first != "data: first\n" {
		return first, err
	}
	w.proceed <- struct{}{}
	rest, err := readAll(in)
	return first + rest, err
}

// echo sends a WebSocket frame, and reads it back.
func echo(body io.Reader) (string, error) {
	socket, upgraded := body.(io.ReadWriter)
	if !upgraded {
		return "", errors.New("no upgrade")
	}
	frame := []byte("\x81\x85\x00\x00\x00\x00hello")
	if _, err := socket.Write(frame); err != nil {
		return "", err
	}
	_, err := io.ReadFull(socket, frame)
	return fmt.Sprintf("%q", frame), err
}
