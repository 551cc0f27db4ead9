package node

import (
	"context"
	"net"
	"net/http"
	"os"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/dropped"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/frontend/envoy"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/server"
	"github.com/openclaw/edge/node/internal/store"
	"github.com/openclaw/edge/node/internal/strict"
	"github.com/openclaw/edge/node/internal/strict/raftlog"
	"github.com/openclaw/edge/node/internal/support/testhook"
)

func init() {
	testhook.Parts = func(n any) any { return testParts{n.(*Node)} }
	testhook.NewSeeded = newSeeded
}

func newSeeded(cfg config.Config, seed uint64) (*Node, error) {
	n, err := assemble(cfg, uint32(seed))
	if err == nil {
		store.FixHash(n.Limiter.Store(), seed)
	}
	return n, err
}

// testParts is the result of testhook.Parts. The interface harness.Parts documents its methods.
type testParts struct{ n *Node }

func (p testParts) Accounts() *account.Service       { return p.n.accounts }
func (p testParts) Customers() *plan.Customers       { return p.n.customers }
func (p testParts) Decisions() *decision.Service     { return &p.n.decisions }
func (p testParts) Dropped() *dropped.Recorder       { return p.n.dropped }
func (p testParts) Gossip() *gossip.Gossip           { return p.n.gossip }
func (p testParts) LogStore() *raftlog.Store         { return p.n.logStore }
func (p testParts) Refill() *refill.Clock            { return p.n.refill }
func (p testParts) Replicated() replica.Config       { return p.n.replicated() }
func (p testParts) Server() *server.Server           { return p.n.server }
func (p testParts) Strict() *strict.Service          { return p.n.strict }
func (p testParts) Writer() crdt.Writer              { return p.n.writer }
func (p testParts) RestoredAll() bool                { return p.n.life.caughtUp() }
func (p testParts) Hears(node string, w uint64) bool { return p.n.storage.Hears(node, w) }

func (p testParts) SyncedJournal() map[string]int64 { return p.n.journal.Synced() }

func (p testParts) SyncedLog() map[string]int64 { return p.n.logStore.Synced() }

func (p testParts) SetLogSync(sync func(*os.File) error) { p.n.logStore.SetSync(sync) }

func (p testParts) SetVoters(count int) { p.n.membership.SetVoters(count) }

func (p testParts) Commit(ctx context.Context, batches []durable.Batch) (durable.Receipt, error) {
	return p.n.committer.Commit(ctx, batches)
}

func (p testParts) TopUp(limit, key, id string, tokens int64) (copies int, err error) {
	granted, err := p.n.accounts.TopUp(context.Background(), account.TopUp{Limit: limit, Key: key, ID: id, Tokens: tokens})
	return granted.Nodes, err
}

func (p testParts) FrontEnds() (api *httpapi.API, rls *envoy.Service, metrics http.Handler, redis func(context.Context, net.Listener) error, err error) {
	f, err := p.n.server.NewFrontEnds()
	return f.API, f.Envoy, f.Metrics, f.Redis, err
}

func (p testParts) ReloadFrom(path string, force bool) (warnings []string, err error) {
	done, err := p.n.server.ReloadFrom(path, force)
	warnings = done.Warnings.List()
	if done.StrictUnavailable != "" {
		warnings = append(warnings, done.StrictUnavailable)
	}
	return warnings, err
}

func (p testParts) Handler() (http.Handler, error) {
	f, err := p.n.server.NewFrontEnds()
	return f.API, err
}

func (p testParts) Handlers() (api, metrics http.Handler, err error) {
	api, _, metrics, _, err = p.FrontEnds()
	return api, metrics, err
}
