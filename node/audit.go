package node

import (
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/diagnostics/audit"
	"github.com/openclaw/edge/node/limiter"
)

// Node promotes Credit and TopUp from its embedded Limiter, which calls the functions below to
// write them to the audit log. Overriding them with methods of *Node would not work, because the
// promoted methods are also in the method set of a Node value.

func (n *Node) recordCredit(a *limiter.Ask, text string, requested int64, err error) {
	e := decision.Credited(n.decisions.Event(audit.Credit, a, text), requested, a.Cost)
	e.Err = err
	n.program.Record(e)
}

func (n *Node) recordTopUp(a *limiter.Ask) {
	e := n.decisions.Event(audit.TopUp, a, "")
	e.Amount = &a.Cost
	n.program.Record(e)
}
