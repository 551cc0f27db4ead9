package core

import (
	"context"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/webhook"
)

func (n *Node) newWebhooks() *webhook.Sender {
	s := webhook.New(webhook.Config{
		Cluster: n.cfg.Cluster, Node: n.cfg.Node, Limiter: n.Limiter, Reservations: n.Reservations, Refill: n.refill, View: n.gossip.View,
		Customers: n.customers, Ask: n.askSendsWebhooks, Transport: n.cfg.WebhookTransport, Log: n.log,
	})
	s.Configure(n.cfg.Webhook)
	return s
}

// noteDenial passes a denial to the webhook sender. The limiter needs this indirection because it
// is created before the sender.
func (n *Node) noteDenial(l *limiter.Limit, key string, cost int64, level crdt.Milli) {
	n.webhooks.NoteDenial(l, key, cost, level)
}

// askSendsWebhooks returns nil if a member confirms that it sends webhooks.
func (n *Node) askSendsWebhooks(ctx context.Context, member gossip.Member) error {
	_, err := n.gossip.Call(ctx, member, peerapi.MethodSendsWebhooks, nil)
	return err
}
