package main

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/config"
)

// parsed returns the flags of a command line, and their config.
func parsed(t *testing.T, args ...string) (*flags, config.Config) {
	t.Helper()
	program := describe()
	if _, err := program.Parse(args); err != nil {
		t.Fatal(err)
	}
	f, ok := program.Struct.(*flags)
	if !ok {
		t.Fatalf("the flags are a %T", program.Struct)
	}
	c, _, err := f.config()
	if err != nil {
		t.Fatal(err)
	}
	return f, c
}

// slowDNS knows every name after the time absent, and takes the time latency for each lookup.
func slowDNS(absent, latency time.Duration) lookupFunc {
	known := time.Now().Add(absent)
	return func(ctx context.Context, _, _ string) ([]netip.Addr, error) {
		select {
		case <-ctx.Done():
			return nil, ctx.Err()
		case <-time.After(latency):
		}
		if time.Now().Before(known) {
			return nil, errors.New("no such host")
		}
		return []netip.Addr{netip.MustParseAddr("::ffff:192.0.2.1")}, nil
	}
}

func TestANodeWaitsForItsAdvertisedName(t *testing.T) {
	const s, never = time.Second, time.Hour
	for name, c := range map[string]struct {
		advertise             string
		absent, latency, stop time.Duration
		want                  string // in the address or the error
		took                  time.Duration
		warnings              int
	}{
		"known":        {"edge-1.example:7946", 0, 0, never, "edge-1.example:7946", 0, 0},
		"late":         {"edge-1:7946", 59 * s, 0, never, "edge-1:7946", 59 * s, 1},
		"slow":         {"1.edge.example.:7946", 0, 8 * s, never, "1.edge.example.:7946", 8 * s, 0},
		"unknown":      {"edge-1.example:7946", never, 7500 * time.Millisecond, never, "within 60 s: no such host", 60 * s, 1},
		"hanging":      {"edge-1.example:7946", 0, never, never, "deadline exceeded", 60 * s, 0},
		"stopped":      {"edge-1.example:7946", never, 0, s / 2, "no such host", s / 2, 1},
		"IPv4":         {"192.0.2.7:7946", never, 0, never, "192.0.2.7:7946", 0, 0},
		"IPv6":         {"[2001:db8::a]:7946", never, 0, never, "[2001:db8::a]:7946", 0, 0},
		"no host":      {":7946", never, 0, never, ":7946", 0, 0},
		"invalid name": {"$(HOST).example:7946", never, 0, never, "$(HOST).example:7946", 0, 0},
	} {
		t.Run(name, func(t *testing.T) {
			f, cfg := parsed(t, "--advertise", c.advertise)
			synctest.Test(t, func(t *testing.T) {
				ctx, cancel := context.WithTimeout(t.Context(), c.stop)
				defer cancel()
				var log bytes.Buffer
				start := time.Now()
				err := f.resolveAdvertise(ctx, &cfg, slog.New(slog.NewTextHandler(&log, nil)), slowDNS(c.absent, c.latency))
				got := cfg.Advertise
				if err != nil {
					got = err.Error()
				}
				if !strings.Contains(got, c.want) || time.Since(start) != c.took {
					t.Errorf("%q after %v, want %q after %v", got, time.Since(start), c.want, c.took)
				}
				if resolved := err == nil && c.absent != never; cfg.AwaitAdvertise != resolved {
					t.Errorf("AwaitAdvertise is %v", cfg.AwaitAdvertise)
				}
				if strings.Count(log.String(), "no such host") != c.warnings {
					t.Errorf("want %d warnings, got:\n%s", c.warnings, &log)
				}
			})
		})
	}
}

func TestAnEditDuringTheWaitForDNSApplies(t *testing.T) {
	file := filepath.Join(t.TempDir(), "edge.yaml")
	write := func(name string) error {
		return os.WriteFile(file, []byte("limits: [{name: "+name+", key: {header: Org}, capacity: 1, refill_rate: 1}]"), 0o600)
	}
	if err := write("before"); err != nil {
		t.Fatal(err)
	}
	f, c := parsed(t, "--config", file, "--advertise", "edge-1.example:7946")
	err := f.resolveAdvertise(t.Context(), &c, slog.New(slog.DiscardHandler), func(context.Context, string, string) ([]netip.Addr, error) {
		return []netip.Addr{netip.IPv6Loopback()}, write("after")
	})
	if err != nil || c.Limits[0].Name != "after" {
		t.Errorf("the limits are %v: %v", c.Limits, err)
	}
}
