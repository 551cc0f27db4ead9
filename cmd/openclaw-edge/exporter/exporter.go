package exporter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"os"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/cmd/cli"
)

// maxNodes bounds what a round costs: calls under way, answers held, series.
const maxNodes = 64

func newWatcher(f *flags) (*watcher, error) {
	switch {
	case len(f.Nodes) == 0:
		return nil, errors.New("--nodes is empty: list the nodes as http://HOST:PORT, separated by commas")
	case len(f.Nodes) > maxNodes:
		return nil, fmt.Errorf("--nodes lists %d nodes, but the maximum is %d: split them across several exporters", len(f.Nodes), maxNodes)
	case f.Interval < 100*time.Millisecond:
		return nil, fmt.Errorf("--interval must be at least 100ms, got %v", f.Interval)
	case f.Timeout <= 0:
		return nil, fmt.Errorf("--timeout must be positive, got %v", f.Timeout)
	}
	seen := map[string]bool{}
	targets := make([]*target, len(f.Nodes))
	for i, text := range f.Nodes {
		u, err := url.Parse(text)
		if err != nil || u.Scheme != "http" && u.Scheme != "https" || u.Host == "" || u.User != nil || u.RawQuery != "" {
			return nil, fmt.Errorf("--nodes: invalid URL %q: expected http://HOST:PORT", text)
		}
		if seen[u.Host] {
			return nil, fmt.Errorf("--nodes: %s is listed twice", u.Host)
		}
		seen[u.Host] = true
		targets[i] = &target{base: u, label: u.Host, up: true}
	}
	return &watcher{flags: *f, targets: targets, log: cli.Logger(os.Stderr, f.LogLevel, f.LogFormat), groups: 1, client: &http.Client{
		Transport: &http.Transport{
			Proxy: http.ProxyFromEnvironment, MaxIdleConnsPerHost: 1, MaxConnsPerHost: 2, IdleConnTimeout: time.Minute,
			MaxResponseHeaderBytes: 64 << 10,
		},
		// A node never redirects: whatever does is none.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}, nil
}

// run watches and serves until ctx ends.
//
//	goroutine   owns                        leaves
//	watch       the targets, the rounds     with ctx; its calls end with it
//	serve       the listener                on Shutdown
//	stop        the shutdown                when it is done
func (w *watcher) run(ctx context.Context) error {
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", net.JoinHostPort(w.Host, strconv.Itoa(w.MetricsPort)))
	if err != nil {
		return fmt.Errorf("%w; choose another port with --metrics-port (0 picks a free port) or another host with --host", err)
	}
	server := &http.Server{
		Handler: w.handler(), ReadTimeout: 5 * time.Second, WriteTimeout: 15 * time.Second, IdleTimeout: time.Minute,
		MaxHeaderBytes: 16 << 10, ErrorLog: slog.NewLogLogger(w.log.Handler(), slog.LevelDebug),
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return w.watch(ctx) })
	g.Go(func() error {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			return err
		}
		return nil
	})
	g.Go(func() error {
		<-ctx.Done()
		late, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		if server.Shutdown(late) != nil {
			server.Close()
		}
		return nil
	})
	w.log.Info("listening", "metrics", "http://"+listener.Addr().String()+"/metrics", "nodes", len(w.targets))
	return g.Wait()
}
