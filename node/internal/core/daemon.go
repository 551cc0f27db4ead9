package core

import (
	"github.com/openclaw/edge/node/internal/core/preview"
	"github.com/openclaw/edge/node/internal/frontend/httpapi"
	"github.com/openclaw/edge/node/internal/limit/agreement"
	"github.com/openclaw/edge/node/internal/server"
	"github.com/openclaw/edge/node/internal/server/reload"
)

// This file gives package server what its listeners and its reloads need of the node.

func (n *Node) newServer() *server.Server {
	return server.New(server.Config{
		Settings: &n.cfg, Log: n.log, API: n.apiConfig(), Metrics: n.counts, Memory: n.memory,
		Ready: n.Ready, GossipAddr: n.gossipAddr, Stopping: n.start.Stop, Rejections: n.Limiter.Rejections(),
		Applier: n.newApplier(), EditWarnings: n.history.TakeWarnings, StrictObstacle: n.firstStrictObstacle,
	})
}

func (n *Node) apiConfig() httpapi.Config {
	return httpapi.Config{
		Limiter: n.Limiter, Ratings: n.Ratings, Reservations: n.Reservations, Customers: n.customers, Accounts: n.accounts,
		Waits: n.waits, Denials: n.denials, Status: n.status, Tokens: n.tokens, Audit: n.audit,
		Cluster: n.Cluster, Stats: n.shown, State: n.State,
		Forget: n.Forget, ForgetWarning: n.membership.ForgetWarning, PauseRefill: n.SetRefillPaused,
		Gap: n.completeness.Gap, AcceptLoss: n.acceptLoss,
		Snapshot: n.Snapshot, Backup: n.writeBackup, ReadBackup: n.readBackup, Room: n.memory.Room,
	}
}

func (n *Node) acceptLoss() {
	n.storage.EndLoss("accepted by an operator")
	n.Limiter.Store().AcceptLosses()
}

// newJudge creates the part that accepts or rejects the limits of a config file.
func (n *Node) newJudge() *reload.Judge {
	limits := n.Limiter.Agreement()
	hasMajority := func() bool { return n.refill.State.Load().Majority }
	hasAllData := func() bool { return !n.HasStrict() || n.strict.Available() }
	counter := &preview.Counter{Store: n.Limiter.Store(), Customers: n.customers, EachRunning: n.Reservations.EachRunningKey}
	limits.Protect(agreement.Data{
		HasMajority: func() bool { return hasMajority() && hasAllData() }, Missing: n.missingForEdits,
		Customers: n.customers.PerPlan, Count: counter.Count, Call: n.gossip.Call,
	})
	return reload.NewJudge(reload.JudgeConfig{
		Settings: &n.cfg, Limits: limits, Log: n.log, Accepted: n.reloaded, HasMajority: hasMajority, HasAllData: hasAllData,
	})
}

// missingForEdits implements agreement.Data.Missing.
func (n *Node) missingForEdits() string {
	if isReceiving(n.gossip.View()) {
		return "this node is receiving the data of its peers"
	}
	cause, _ := n.life.status().Gap().Explain()
	return cause
}

func (n *Node) newApplier() reload.Applier {
	return reload.Applier{
		Judge: n.judge, Gossip: n.gossip, Webhooks: n.webhooks, Tokens: n.tokens, Denials: n.denials, SetRatingsLimit: n.SetRatingsLimit,
		Voters: n.cfg.Voters, SetVoters: n.membership.SetVoters, Isolated: n.isolated(),
	}
}

// SetAPIOpen implements node.Node.SetAPIOpen.
func (n *Node) SetAPIOpen(open bool) error { return n.server.SetAPIOpen(open) }
