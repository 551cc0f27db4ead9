package ctl

import (
	"fmt"
	"net/url"

	"github.com/openclaw/edge/node/api"
)

type refillCmd struct {
	Action string `arg:"" enum:"pause,resume" help:"pause or resume."`
}

func (*refillCmd) Help() string {
	return `While paused, only the buckets of this node do not refill. Its critical alert fires after two minutes.
The other nodes refill as before.

    openclaw-edge refill pause
    openclaw-edge refill resume`
}

func (c *refillCmd) Run(s *session) error {
	var body struct {
		Paused bool `json:"refill_paused"`
	}
	if _, err := s.ask("POST", fmt.Sprintf("/-/refill?paused=%v", c.Action == "pause"), &body); err != nil {
		return err
	}
	if body.Paused {
		s.say("paused: buckets of this node do not refill until \"openclaw-edge refill resume\"")
	} else {
		s.say("resumed")
	}
	return nil
}

type failoverCmd struct {
	Action string `arg:"" enum:"on,off" help:"on or off."`
}

func (*failoverCmd) Help() string {
	return `For a node without a majority whose clients cannot go elsewhere. Its limits with a backup in the config serve
from that. This comes on top of the limit.

    openclaw-edge failover on
    openclaw-edge failover off`
}

func (c *failoverCmd) Run(s *session) error {
	var body struct {
		On bool `json:"failover"`
	}
	if _, err := s.ask("POST", fmt.Sprintf("/-/failover?on=%v", c.Action == "on"), &body); err != nil {
		return err
	}
	if body.On {
		s.say("on: backup buckets serve for an hour, or until \"openclaw-edge failover off\"")
	} else {
		s.say("off")
	}
	return nil
}

type snapshotCmd struct{}

func (*snapshotCmd) Help() string {
	return `Returns when everything up to now is stored: before a risky change, or to see that the stores work.`
}

func (*snapshotCmd) Run(s *session) error {
	var body struct {
		Store api.StoreState `json:"store"`
	}
	if _, err := s.ask("POST", "/-/snapshot", &body); err != nil {
		return err
	}
	s.say("stored; %s", storeText(&body.Store))
	return nil
}

type reloadCmd struct {
	Force bool `help:"Also if the cluster obeys a higher version: the way back from a wrong one."`
}

func (*reloadCmd) Help() string {
	return `Reads the limits of the node's config file again. A file with a mistake changes nothing, and the error
names line and column. A set of a higher version than the cluster's comes into force everywhere.
A change that resets or orphans customer data prints a warning; check NEW --against OLD shows it beforehand.`
}

func (c *reloadCmd) Run(s *session) error {
	var body api.Reloaded
	if _, err := s.ask("POST", fmt.Sprintf("/-/reload?force=%v", c.Force), &body); err != nil {
		return err
	}
	s.say("reloaded: the file's limits have version %d", body.Version)
	for _, warning := range body.Warnings.List() {
		s.say("warning: %s", warning)
	}
	if body.Restart {
		s.say("something other than limits, gossip keys and Envoy's rules has changed: restart the node to apply it")
	}
	return nil
}

type forgetCmd struct {
	Nodes []string `arg:"" name:"node" complete:"members" help:"Name of the member, or several; \"openclaw-edge members\" lists them."`
	Force bool     `help:"Also where no majority of the members is reachable: only if the others are gone for good."`
}

func (*forgetCmd) Help() string {
	return `For a node that will not come back: until it is forgotten it counts as a member, and its part of the
refill may be missing. If a forgotten node does come back, it joins as a new one, without its old state.

    openclaw-edge forget edge-3`
}

func (c *forgetCmd) Run(s *session) error {
	for _, node := range c.Nodes {
		var body struct {
			Forgotten string `json:"forgotten"`
		}
		if _, err := s.ask("POST", fmt.Sprintf("/-/forget/%s?force=%v", url.PathEscape(node), c.Force), &body); err != nil {
			return s.meant(err, node, s.memberNames)
		}
		s.say("forgotten: %s", name(body.Forgotten))
	}
	return nil
}
