package sim_test

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist"
)

// slowWriter is a store whose writes take 40 s.
type slowWriter struct{ persist.Store }

func (s slowWriter) Put(ctx context.Context, values []persist.Value) error {
	select {
	case <-time.After(40 * time.Second):
		return s.Store.Put(ctx, values)
	case <-ctx.Done():
		return ctx.Err()
	}
}

// pipeListener accepts the connections that are sent to it.
type pipeListener chan net.Conn

func (p pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (p pipeListener) Close() error   { close(p); return nil }

func (p pipeListener) Accept() (net.Conn, error) {
	if conn, ok := <-p; ok {
		return conn, nil
	}
	return nil, net.ErrClosed
}

func TestASnapshotMayTakeAsLongAsItsCallerWaits(t *testing.T) {
	playLedger(t, 1, 1, func(l *ledger) {
		l.retune = func(cfg *config.Config) { cfg.Stores = &config.Stores{Primary: slowWriter{newSharedStore()}} }
		m := l.Add("r")
		l.start(m)
		l.recover()
		server, listener := &http.Server{Handler: l.handler(m.Node), ReadTimeout: 5 * time.Second, WriteTimeout: 25 * time.Second}, make(pipeListener)
		go func() { _ = server.Serve(listener) }()
		defer server.Close()
		client := &http.Transport{DisableKeepAlives: true, DialContext: func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			listener <- far
			return near, nil
		}}
		token, err := os.ReadFile(filepath.Join(m.Dir(), "operator.token"))
		must(l.t, err)
		for _, tc := range []struct {
			timeout string
			want    int
		}{{"", http.StatusServiceUnavailable}, {"600000", http.StatusOK}} {
			r, err := http.NewRequestWithContext(l.t.Context(), "POST", "http://127.0.0.1/-/snapshot", nil)
			must(l.t, err)
			r.Header.Set("Authorization", "Bearer "+strings.TrimSpace(string(token)))
			r.Header.Set(api.HeaderTimeout, tc.timeout)
			resp, err := client.RoundTrip(r)
			must(l.t, err)
			must(l.t, resp.Body.Close())
			if resp.StatusCode != tc.want {
				l.t.Errorf("with the timeout %q: got %s, want %d", tc.timeout, resp.Status, tc.want)
			}
		}
	})
}
