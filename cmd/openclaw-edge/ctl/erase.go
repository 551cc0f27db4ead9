package ctl

import (
	"net/url"

	"github.com/openclaw/edge/node/api"
)

type eraseCmd struct {
	customerArg
	confirmFlag
}

func (*eraseCmd) Help() string {
	return `Deletes the customer's usage, plan, overrides, top-ups and block on all nodes. This cannot be undone. The customer's name is removed from
storage with the next snapshot, but remains in earlier backups and logs. Later requests count as those of a new customer.

The customer's votes in ratings are kept. To withdraw them, run "openclaw-edge ratings --rater NAME --withdraw".`
}

func (*eraseCmd) Examples() string {
	return `openclaw-edge erase org=acme`
}

func (c *eraseCmd) Run(s *session) error {
	s.confirm = c.Confirm
	var got api.Erased
	if _, err := s.ask("POST", "/-/erase/"+url.PathEscape(c.Customer), &got); err != nil {
		return err
	}
	lifted := ""
	if got.Unblocked {
		lifted = " and removed the block"
	}
	s.say("erased %s%s", name(got.Customer), lifted)
	s.sayNodes(got.Nodes)
	s.warnReadAs(got.ReadAs)
	return nil
}
