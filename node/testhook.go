package node

import (
	"context"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/testhook"
)

func init() {
	testhook.TopUp = func(n any, limit, key, id string, tokens int64) (int, error) {
		granted, err := n.(*Node).accounts.TopUp(context.Background(), account.TopUp{Limit: limit, Key: key, ID: id, Tokens: tokens})
		return granted.Nodes, err
	}
}
