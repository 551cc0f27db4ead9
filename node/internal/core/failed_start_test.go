package core

import (
	"errors"
	"io/fs"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
)

func TestAStartThatFailsOnItsSettingsNeverGossips(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	busy := taken.Addr().(*net.TCPAddr)
	garbage := filepath.Join(t.TempDir(), "garbage")
	fixture.WriteFile(t, garbage, "{")

	for name, mistake := range map[string]struct {
		make func(*config.Config)
		want string
	}{
		"token":        {func(c *config.Config) { c.APITokenEnv = "UNSET_TOKEN" }, "UNSET_TOKEN"},
		"certificate":  {func(c *config.Config) { c.TLS = config.TLS{Cert: garbage, Key: garbage} }, "tls"},
		"config file":  {func(c *config.Config) { c.File = garbage }, garbage},
		"HTTP port":    {func(c *config.Config) { c.HTTP = busy.String() }, "--http"},
		"metrics port": {func(c *config.Config) { c.MetricsPort = busy.Port }, "--metrics-port"},
		"gRPC port":    {func(c *config.Config) { c.GRPC = busy.String() }, "--grpc"},
		"Redis port":   {func(c *config.Config) { c.Redis = busy.String() }, "--redis"},
		"socket":       {func(c *config.Config) { c.HTTPSocket = garbage }, "--http-socket"},

		"embedded, config file": {func(c *config.Config) { c.NoListen, c.File = true, garbage }, garbage},
		"embedded, HTTP port":   {func(c *config.Config) { c.NoListen, c.ServeAPI, c.HTTP = true, true, busy.String() }, "--http"},
		"embedded, token": {func(c *config.Config) {
			c.NoListen, c.ServeAPI, c.DeferAPI, c.APITokenEnv = true, true, true, "UNSET_TOKEN"
		}, "UNSET_TOKEN"},
	} {
		t.Run(name, func(t *testing.T) {
			c := fixture.Config(t)
			mistake.make(&c)
			n, err := New(c)
			if err != nil {
				t.Fatal(err)
			}
			if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), mistake.want) {
				t.Errorf("Run returned %v, want an error about %s", err, mistake.want)
			}
			if addr := n.gossip.Addr(); addr != "" {
				t.Errorf("gossip has listened on %s", addr)
			}
			if _, err := os.Stat(c.DataFile("roster")); !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("the start has left a roster: %v", err)
			}
		})
	}
}

func TestAStartThatFailsOnItsGossipPortReleasesTheOthers(t *testing.T) {
	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer taken.Close()
	c := fixture.Config(t)
	c.Gossip = taken.Addr().String()
	dir, err := os.MkdirTemp("", "edge") // the path of a socket must be short
	if err != nil {
		t.Fatal(err)
	}
	defer os.RemoveAll(dir)
	c.HTTPSocket = filepath.Join(dir, "s")
	n, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	if err := n.Run(t.Context()); err == nil || !strings.Contains(err.Error(), c.Gossip) {
		t.Errorf("Run returned %v", err)
	}
	if _, err := os.Stat(c.HTTPSocket); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the socket is still there: %v", err)
	}
}
