package ctl

import (
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"

	"github.com/openclaw/edge/node/api"
)

type refillCmd struct {
	Action string `arg:"" enum:"pause,resume" help:"Either pause or resume."`
}

func (*refillCmd) Help() string {
	return `While refill is paused, the buckets on this node do not refill, and its critical alert fires after two minutes. Other nodes are not affected.`
}

func (*refillCmd) Examples() string {
	return `openclaw-edge refill pause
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
		s.say("paused: buckets on this node will not refill until you run \"openclaw-edge refill resume\"")
	} else {
		s.say("resumed")
	}
	return nil
}

type failoverCmd struct {
	Action string `arg:"" enum:"on,off" help:"Either on or off."`
}

func (*failoverCmd) Help() string {
	return `Use it when a node's refill is paused or slow; one that is cut off uses its backup buckets by itself. Limits that have a "backup" setting
then admit requests from them, in addition to the cluster-wide limit. They turn off again after one hour. No caller is moved to another node.`
}

func (*failoverCmd) Examples() string {
	return `openclaw-edge failover on
openclaw-edge failover off`
}

func (c *failoverCmd) Run(s *session) error {
	var body struct {
		On       bool `json:"failover"`
		NoBackup bool `json:"no_backup"`
	}
	if _, err := s.ask("POST", fmt.Sprintf("/-/failover?on=%v", c.Action == "on"), &body); err != nil {
		return err
	}
	switch {
	case body.NoBackup:
		s.say("on: this has no effect, because no limit has a backup; add backup to the limits that must keep serving")
	case body.On:
		s.say("on: backup buckets are active for one hour, or until you run \"openclaw-edge failover off\"")
	default:
		s.say("off")
	}
	return nil
}

type snapshotCmd struct {
	AcceptLoss bool `help:"Give up the data of this node's damaged or missing files, and the usage for which lifetime quotas had no room, so that exports succeed."`
}

func (*snapshotCmd) Help() string {
	return `The command returns once all earlier changes are stored. Use it before a risky change, or to verify that storage works.

Without --timeout, it waits for up to 15 minutes, as long as the node answers health checks within 10 seconds.`
}

func (*snapshotCmd) Examples() string {
	return `openclaw-edge snapshot`
}

func (c *snapshotCmd) Run(s *session) error {
	var body struct {
		Store api.StoreState `json:"store"`
	}
	do, timeout := s.do, s.timeout
	if s.hasDefaultTimeout {
		do, timeout = s.doWhileAlive, bulkTimeout
	}
	header := http.Header{}
	header.Set(api.HeaderTimeout, strconv.FormatInt(timeout.Milliseconds(), 10))
	path := "/-/snapshot"
	if c.AcceptLoss {
		path += "?accept_loss=true"
	}
	status, response, err := do(request{method: "POST", path: path, header: header})
	if _, err := s.decode(status, response, err, &body); err != nil {
		return err
	}
	s.say("stored; %s", storeText(&body.Store))
	return nil
}

type forgetCmd struct {
	Nodes []string `arg:"" name:"node" complete:"members" help:"Names of the nodes to remove, as listed by \"openclaw-edge members\"."`
	Force bool     `help:"Remove the nodes even if no majority is reachable. If they are only cut off, this stops them and loses their newer data."`
}

func (*forgetCmd) Help() string {
	return `A lost node counts as a member until it is removed, which can reduce the refill rate. If a removed node returns, it sets its old state aside
and exits, which loses all data that only it had. At its next start, it joins as a new member.

While strict limits have no leader, the node may hold strict usage and payments (top-ups) that the others lack, and removing it loses them. The
command warns if that can be the case. With a leader, only what the node has reported as not applied, or as stored on one node, is lost.

For a node in the finding unknown_writers, which is not a member, the command deletes its values from the stores once their data is saved again.`
}

func (*forgetCmd) Examples() string {
	return `openclaw-edge forget edge-3`
}

func (c *forgetCmd) Run(s *session) error {
	names := func() ([]string, error) {
		members, err := s.memberNames()
		return append(members, s.unknownWriters()...), err
	}
	for i, node := range c.Nodes {
		var body struct {
			Forgotten string `json:"forgotten"`
			Warning   string `json:"warning"`
		}
		if _, err := s.ask("POST", fmt.Sprintf("/-/forget/%s?force=%v", url.PathEscape(node), c.Force), &body); err != nil {
			for _, skipped := range c.Nodes[i+1:] {
				s.warn("skipped %s, because %s failed", name(skipped), name(node))
			}
			return s.meant(err, node, names)
		}
		if body.Warning != "" && slices.Contains(s.unknownWriters(), node) {
			s.say("to be deleted from the stores: %s", name(body.Forgotten))
		} else {
			s.say("removed from the cluster: %s", name(body.Forgotten))
		}
		if body.Warning != "" {
			s.warn("%s", body.Warning)
		}
	}
	return nil
}
