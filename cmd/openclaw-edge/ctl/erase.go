package ctl

import (
	"net/url"

	"github.com/openclaw/edge/node/api"
)

type eraseCmd struct{ customerArg }

func (*eraseCmd) Help() string {
	return `Deletes a customer's usage, plan, overrides and top-ups on all nodes, and lifts a block. It cannot be undone. The name leaves
the stores with their next snapshot, but stays in backups that were made before. Later usage counts as that of a new customer.

    openclaw-edge erase org=acme`
}

func (c *eraseCmd) Run(s *session) error {
	var got api.Erased
	if _, err := s.ask("POST", "/-/erase/"+url.PathEscape(c.Customer), &got); err != nil {
		return err
	}
	lifted := ""
	if got.Unblocked {
		lifted = ", and lifted the block"
	}
	s.say("erased %s%s", name(got.Customer), lifted)
	s.sayNodes(got.Nodes)
	return nil
}
