package ctl

import "github.com/openclaw/edge/node/api"

type resetCmd struct{ bucketArgs }

func (*resetCmd) Help() string {
	return `Use it after a successful login, for example. Top-ups, plans and blocks stay. For a group, it resets every limit.`
}

func (*resetCmd) Examples() string {
	return `openclaw-edge reset per-user alice`
}

func (c *resetCmd) Run(s *session) error {
	var got api.Buckets
	if _, err := c.ask(s, "POST", "/v1/reset/", &got); err != nil {
		return err
	}
	for _, b := range got.Limits {
		s.say("reset: %s has %d of %s tokens left", bucketName(b.Limit, b.Key), b.Tokens, number(b.Capacity+b.ToppedUp))
	}
	return nil
}
