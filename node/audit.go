package node

import (
	"context"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/internal/limiter"
)

// Node promotes Credit and TopUp from its embedded Limiter, which calls the functions below.
// Overriding them with methods of *Node would not work, because the
// promoted methods are also in the method set of a Node value.

func (n *Node) recordCredit(a *limiter.Ask, text string, requested int64, err error) {
	e := decision.Credited(n.decisions.Event(audit.Credit, a, text), requested, a.Cost)
	e.Err = err
	n.program.Record(e)
}

func (n *Node) topUp(l *limiter.Limit, key string, tokens int64) error {
	out, err := n.accounts.TopUp(context.Background(), account.TopUp{Limit: l.Name, Key: key, Tokens: tokens})
	if out.ID != "" {
		e := n.decisions.Event(audit.TopUp, &limiter.Ask{Key: key, Decision: limiter.Decision{Limit: l, Cost: tokens}}, "")
		e.Amount = &out.Tokens
		e.Details = []any{"id", out.ID}
		e.Err = err
		n.program.Record(e)
	}
	return err
}
