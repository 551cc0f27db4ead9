package page

import (
	"embed"
	"encoding/json"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/node/tools"
)

// Assets is the page's files. Reports plot with the same charts.
//
//go:embed assets
var Assets embed.FS

const (
	maxBody   = 4 << 10 // bytes of a command
	readBody  = 5 * time.Second
	maxOrders = 16 // commands that wait for the hub
)

// handler serves the page. Nothing of it is for other origins.
//
//	GET /          the page
//	GET /assets/…  what it needs
//	GET /page/…    what it shares with a node's page
//	GET /events    server-sent events
//	GET /targets   the nodes, for http_sd_configs
//	GET /alerts    alerts and notifications
//	POST /do       a command
func (h *hub) handler() http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", func(w http.ResponseWriter, r *http.Request) {
		http.ServeFileFS(w, r, Assets, "assets/page.html")
	})
	mux.Handle("GET /assets/", http.FileServerFS(Assets))
	mux.HandleFunc("GET /page/{file}", func(w http.ResponseWriter, r *http.Request) {
		if !inside.ServePageFile(w, r.PathValue("file")) {
			http.NotFound(w, r)
		}
	})
	mux.HandleFunc("GET /events", atMost(maxBrowsers, "page: the maximum of 32 browsers is connected; close one of them", h.events))
	mux.HandleFunc("POST /do", atMost(maxOrders, "too many commands are queued; retry in a second", h.take))
	mux.HandleFunc("GET /targets", h.serveTargets)
	mux.HandleFunc("GET /alerts", h.serveAlerts)
	return guard(mux)
}

// atMost answers so many requests at once. The others are told that it is full.
func atMost(n int, full string, next http.HandlerFunc) http.HandlerFunc {
	places := make(chan struct{}, n)
	return func(w http.ResponseWriter, r *http.Request) {
		select {
		case places <- struct{}{}:
			defer func() { <-places }()
			next(w, r)
		default:
			problem(w, http.StatusServiceUnavailable, full)
		}
	}
}

// guard lets only this page's own origin pass, asked for by a loopback name.
func guard(next http.Handler) http.Handler {
	origins := http.NewCrossOriginProtection()
	origins.SetDenyHandler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		problem(w, http.StatusForbidden, "this request came from another website; only the testnet page may send commands")
	}))
	next = origins.Handler(next)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		head := w.Header()
		head.Set("Content-Security-Policy", "default-src 'self'; img-src 'self' data:; base-uri 'none'; form-action 'none'; frame-ancestors 'none'")
		head.Set("X-Content-Type-Options", "nosniff")
		head.Set("Referrer-Policy", "no-referrer")
		head.Set("Cache-Control", "no-cache")
		switch {
		case !tools.IsLoopback(r.Host):
			problem(w, http.StatusForbidden, "this page is available only on this machine; open http://127.0.0.1:PORT or http://localhost:PORT")
		case r.Header.Get("Sec-Fetch-Site") == "cross-site" && r.Header.Get("Sec-Fetch-Mode") != "navigate":
			problem(w, http.StatusForbidden, "this request came from another website; open the testnet page directly")
		default:
			next.ServeHTTP(w, r)
		}
	})
}

// take hands a command to the hub and waits for what came of it.
func (h *hub) take(w http.ResponseWriter, r *http.Request) {
	if kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";"); kind != "application/json" {
		problem(w, http.StatusUnsupportedMediaType, "send the command with Content-Type: application/json")
		return
	}
	http.NewResponseController(w).SetReadDeadline(time.Now().Add(readBody)) // a client that sends no body delays only itself
	c, err := readCommand(http.MaxBytesReader(w, r.Body, maxBody))
	if err != nil {
		problem(w, http.StatusBadRequest, err.Error())
		return
	}
	var done string
	answered := make(chan struct{})
	select {
	case h.orders <- func() { done, err = h.do(c); close(answered) }:
	case <-h.over:
		problem(w, http.StatusServiceUnavailable, "page: the testnet has stopped")
		return
	case <-r.Context().Done():
		return
	}
	<-answered // the hub carries out every order that it has taken
	var m *mistake
	switch {
	case errors.As(err, &m):
		problem(w, http.StatusBadRequest, m.detail)
	case err != nil:
		problem(w, http.StatusConflict, err.Error())
	default:
		respond(w, http.StatusOK, "application/json", map[string]string{"done": done})
	}
}

// problem answers as RFC 9457 has it; detail says what to do.
func problem(w http.ResponseWriter, status int, detail string) {
	respond(w, status, "application/problem+json", map[string]any{"title": http.StatusText(status), "status": status, "detail": detail})
}

func respond(w http.ResponseWriter, status int, kind string, body any) {
	w.Header().Set("Content-Type", kind)
	w.WriteHeader(status)
	json.NewEncoder(w).Encode(body) // what cannot be written, nobody reads
}
