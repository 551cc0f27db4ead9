package openclaw

import (
	"context"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
)

// running is the host whose node runs, or nil.
var running atomic.Pointer[host]

const (
	restartAfter = time.Second     // the pause before each attempt to replace a node that has stopped
	readyWithin  = 5 * time.Second // how long the first requests wait for a node to become ready
)

// host keeps a node running from the first config's Start to the last config's Cleanup. Caddy loads
// and unloads one config at a time, so only the atomic fields, settled and port are used concurrently.
type host struct {
	settings Settings
	node     atomic.Pointer[node.Node] // nil until it has started
	log      atomic.Pointer[slog.Logger]
	settled  chan struct{} // closed when the node has started, or never will
	settle   func()
	port     defaultPort
	saving   sync.WaitGroup // see exitSaver

	apps []*App       // the started configs, oldest first
	stop func() error // ends supervise, and returns its result
}

func newHost(settings Settings) *host {
	h := &host{settings: settings, settled: make(chan struct{})}
	h.settle = sync.OnceFunc(func() { close(h.settled) })
	h.port.uses = map[*App]portUse{}
	return h
}

// acquire adds a config, and starts the node for the first one.
func (h *host) acquire(a *App) error {
	defer h.settle()
	h.log.Store(a.log)
	if len(h.apps) == 0 {
		ctx, cancel := context.WithCancel(context.Background())
		stopped, err := h.start(ctx, a.cfg)
		if err != nil {
			cancel()
			return withOptions(err)
		}
		ended := make(chan error, 1)
		go func() { ended <- h.supervise(ctx, stopped) }()
		h.stop = func() error {
			cancel()
			return <-ended
		}
		running.Store(h)
	}
	h.apps = append(h.apps, a)
	return nil
}

// release removes a config, which may never have started, and stops the node after the last one.
func (h *host) release(a *App) error {
	h.settle()
	h.port.forget(a)
	if len(h.apps) == 0 {
		return nil
	}
	h.apps = slices.DeleteFunc(h.apps, func(other *App) bool { return other == a })
	if len(h.apps) > 0 {
		h.log.Store(h.apps[len(h.apps)-1].log)
		h.port.open(h.log.Load()) // every reload ends here, whether it has succeeded or not
		return nil
	}
	running.Store(nil)
	h.saving.Wait()
	return h.stop()
}

// start starts a new node, which then decides all requests.
func (h *host) start(ctx context.Context, cfg config.Config) (stopped <-chan error, err error) {
	cfg.Logger = slog.New(followingHandler{current: &h.log})
	var at config.Addresses
	cfg.Started = func(bound config.Addresses) { at = bound }
	n, err := node.New(cfg)
	if err != nil {
		return nil, err
	}
	if stopped, err = n.Start(ctx); err != nil {
		return nil, err
	}
	if h.settings.HTTP == "" {
		h.port.setNode(n)
		at.HTTP = h.port.open(cfg.Logger)
	}
	cfg.Logger.Info("node started", "node", cfg.Node, "http", at.HTTP, "gossip", at.Gossip, "data_dir", cfg.DataDir)
	awaitReady(ctx, n)
	h.node.Store(n)
	return stopped, nil
}

// awaitReady gives a node a moment to reach its cluster, because it denies quotas until then. No
// load balancer does that for it.
func awaitReady(ctx context.Context, n *node.Node) {
	for deadline := time.Now().Add(readyWithin); ctx.Err() == nil && time.Now().Before(deadline); time.Sleep(10 * time.Millisecond) {
		if isReady, _ := n.Ready(); isReady {
			return
		}
	}
}

// supervise replaces a node that stops, as after the cluster has forgotten it. Until then, the
// stopped node decides from memory, without refilling. When ctx is done, it returns the result of
// the last node.
func (h *host) supervise(ctx context.Context, stopped <-chan error) error {
	err := <-stopped
	for ctx.Err() == nil {
		h.log.Load().Error("the node is not running; starting a new one", "err", err)
		select {
		case <-ctx.Done():
			return nil
		case <-time.After(restartAfter):
			err = h.runAgain(ctx)
		}
	}
	return err
}

// runAgain runs a new node until it stops. It reads the config file again, which may have new
// gossip keys.
func (h *host) runAgain(ctx context.Context) error {
	cfg, _, err := h.settings.read()
	if err != nil {
		return err
	}
	stopped, err := h.start(ctx, cfg)
	if err != nil {
		return err
	}
	h.log.Load().Info("the new node decides requests")
	return <-stopped
}

// await returns the node, or nil if it could not start or ctx is done first. Caddy may start its
// HTTP servers before the node.
func (h *host) await(ctx context.Context) *node.Node {
	if n := h.node.Load(); n != nil {
		return n
	}
	select {
	case <-h.settled:
	case <-ctx.Done():
	}
	return h.node.Load()
}

// Describe implements prometheus.Collector. It describes nothing, because there may be no node yet.
func (h *host) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (h *host) Collect(out chan<- prometheus.Metric) {
	if n := h.node.Load(); n != nil {
		n.Metrics().Collect(out)
	}
}
