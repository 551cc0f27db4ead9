package main

import (
	"context"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestSocketFlags(t *testing.T) {
	const free = "127.0.0.1:0"
	for _, c := range []struct {
		path, mode string
		want       os.FileMode // 0 if an error is expected
	}{{"s", "", 0o660}, {"s", "0600", 0o600}, {"s", "666", 0o666}, {"s", "1777", 0}, {"s", "rw", 0}, {"@s", "", 0}} {
		got, _, err := (&flags{HTTP: free, GRPC: free, Gossip: free, HTTPSocket: c.path, SocketMode: c.mode}).config()
		if (err != nil) != (c.want == 0) || err == nil && (got.HTTPSocketMode != c.want || got.HTTPSocket != c.path) {
			t.Errorf("%+v: mode %v, %v", c, got.HTTPSocketMode, err)
		}
	}
}

func TestSocketPeersAreLoopbackAndNeedTheSameTokens(t *testing.T) {
	seeds.SkipSlow(t)
	t.Setenv("SOCKET_TOKEN", "0123456789abcdef0123456789abcdef")
	for name, c := range map[string]struct {
		adjust               func(*config.Config)
		secondVisitor, reset int
	}{
		"default":      {func(*config.Config) {}, 200, 200},
		"no fast path": {func(c *config.Config) { c.NoFastPath = true }, 200, 200},
		"untrusted":    {func(c *config.Config) { c.TrustedProxies = nil }, 429, 200},
		"public":       {func(c *config.Config) { c.HTTP, c.APIAllowAnonymous = "0.0.0.0:0", true }, 200, 403},
		"token":        {func(c *config.Config) { c.APITokenEnv = "SOCKET_TOKEN" }, 200, 401},
	} {
		t.Run(name, func(t *testing.T) {
			cfg := nodetest.Local(config.Default(), nodetest.Disk(t))
			cfg.HTTPSocket = filepath.Join(cfg.DataDir, "http.sock")
			c.adjust(&cfg)
			_, _, stop := nodetest.Start(t, cfg, node.New)
			client := &http.Client{Transport: &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return new(net.Dialer).DialContext(ctx, "unix", cfg.HTTPSocket)
			}}}
			expect := func(status int, path, visitor string) {
				t.Helper()
				r, err := http.NewRequest("POST", "http://localhost"+path, nil)
				if err != nil {
					t.Fatal(err)
				}
				if visitor != "" {
					r.Header.Set("X-Forwarded-For", visitor)
				}
				resp, err := client.Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer resp.Body.Close()
				if resp.StatusCode != status {
					t.Errorf("%s: %s, want %d", path, resp.Status, status)
				}
			}
			expect(200, "/v1/check/per-ip?cost=300", "192.0.2.1")
			expect(c.secondVisitor, "/v1/check/per-ip?cost=300", "192.0.2.2")
			expect(c.reset, "/v1/reset/per-user/alice", "")
			expect(401, "/-/snapshot", "")
			stop()
			if _, err := os.Lstat(cfg.HTTPSocket); err == nil {
				t.Error("the node left its socket")
			}
		})
	}
}
