package inside

import (
	"context"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/core"
	"net/http"
)

// Node has the methods of node.Node, and behind them those of its implementation.
type Node struct {
	*node.Node
	implementation
}

// implementation adds a level, so that a method of node.Node wins over one of the same name.
type implementation struct{ *core.Node }

// New is like node.New.
func New(cfg config.Config) (*Node, error) { return NewSeeded(cfg, nil) }

// NewSeeded is New with a seed for what is otherwise random; see core.Options.
func NewSeeded(cfg config.Config, seed *uint64) (*Node, error) {
	n, err := core.Options{Version: node.Version(), Seed: seed}.New(cfg)
	if err != nil {
		return nil, err
	}
	return &Node{(*node.Node)(n.Handle()), implementation{n}}, nil
}

// TopUp is POST /v1/topup, for a node that has no listeners. The ID may be empty. copies is the
// number of nodes that have confirmed it.
func (n *Node) TopUp(limit, key, id string, tokens int64) (copies int, err error) {
	granted, err := n.Accounts().TopUp(context.Background(), account.TopUp{Limit: limit, Key: key, ID: id, Tokens: tokens})
	return granted.Nodes, err
}

// ReloadFrom does what POST /-/reload does, with any file. A node in virtual time has none of its
// own, because watching it would stop the clock.
func (n *Node) ReloadFrom(path string, force bool) (warnings []string, err error) {
	done, err := n.Server().ReloadFrom(path, force)
	warnings = done.Warnings.List()
	if done.StrictUnavailable != "" {
		warnings = append(warnings, done.StrictUnavailable)
	}
	return warnings, err
}

// Handlers returns the HTTP API of a node that has no listeners, and the handler of /metrics, which
// counts the requests to that API.
func (n *Node) Handlers() (api, metrics http.Handler, err error) {
	f, err := n.Server().NewFrontEnds()
	return f.API, f.Metrics, err
}
