package node

import (
	"cmp"
	"context"
	"net/http"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/caller"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/headers"
	"github.com/openclaw/edge/node/internal/inbound"
	"github.com/openclaw/edge/node/middleware"
)

// A node may run in the process of the server that asks it: see config.Config.Embedded. That server has its own ports, signals
// and metrics.

// Middleware limits requests as that of node/client does, with the same keys, headers and answers, and calls nobody. One that is
// wrongly configured panics, when the server is put together.
func (n *Node) Middleware(cfg middleware.Config) func(next http.Handler) http.Handler {
	if err := cfg.Check(); err != nil {
		panic("node: Middleware: " + err.Error())
	}
	cfg.Cost, cfg.Logger = cmp.Or(cfg.Cost, 1), cmp.Or(cfg.Logger, n.log)
	guard := &middleware.Guard{Config: cfg, EmptyKeys: true}
	take := func(r *http.Request, answer http.Header, key string, keys map[string]string) (string, error) {
		req := decision.Request{Name: cfg.Limit, Key: key, AnyParts: true, Cost: cfg.Cost, HasCost: true, Missing: decision.MissingIsZero}
		params := cfg.Params(r) // before the limits are looked up, as the callbacks may read the body
		ownKeys := cfg.Key == nil && cfg.Keys == nil && inbound.OwnKeys(n.decisions.Limits(&req))
		source := sources.Get().(*inbound.Source)
		defer sources.Put(source)
		source.Bind(&req, caller.Direct(r), n.cfg.TrustedProxies, ownKeys)
		if params != nil || keys != nil {
			args, err := decision.ArgsOf(keys, params)
			if err = cmp.Or(err, n.decisions.Parse(&req, args)); err != nil {
				return "", err
			}
		}
		var res decision.Result
		if err := n.decisions.Do(&req, &res); err != nil {
			return "", inbound.ForMiddleware(err)
		}
		if err := res.Err(); err != nil {
			return "", err
		}
		if headers.Set(answer, &res, headers.Options{Legacy: n.cfg.LegacyHeaders}); res.Allowed {
			return "", nil
		}
		return res.Tightest().Limit.Name, nil
	}
	return func(next http.Handler) http.Handler { return guard.Handler(next, take) }
}

var sources = sync.Pool{New: func() any { return new(inbound.Source) }}

// Metrics is all that the node counts, for the registry of the server that it runs in. What is about the process or the node's own
// listeners is left out.
func (n *Node) Metrics() prometheus.Collector { return n.counts }

// follow is serve without listeners and signals: it applies changes of the file, until ctx is done.
func (n *Node) follow(ctx context.Context) error {
	if n.cfg.Started != nil {
		n.cfg.Started(config.Addresses{Gossip: n.gossipAddr()})
	}
	if n.cfg.File == "" {
		<-ctx.Done()
		return nil
	}
	reload, err := newReloader(n)
	if err != nil {
		return err
	}
	return reload.watcher()(ctx)
}
