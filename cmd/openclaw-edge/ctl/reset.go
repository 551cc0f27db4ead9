package ctl

import (
	"errors"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/openclaw/edge/node/api"
)

type resetCmd struct {
	Limit string   `arg:"" complete:"limits" help:"Name of a limit or group, as listed by \"openclaw-edge limits\"."`
	Key   []string `arg:"" optional:"" help:"Bucket key, such as a user ID or an IP address. Give multiple keys as NAME=VALUE: org=acme user=ann."`
	retryFlags
	EncodedKey  string `placeholder:"KEY" help:"The key in percent-encoding, as \"openclaw-edge bans\" prints unusual keys."`
	LockoutOnly bool   `help:"End the lockout and keep the usage."`
	All         bool   `help:"Reset every key of a limit. Requires the operator token, and changes nothing without --yes."`
	Yes         bool   `help:"With --all, reset the keys instead of counting them."`
	Confirm     string `enum:"majority,none" bare:"majority" help:"With --idempotency-key, who must have the reset of a quota: a majority of the voters, which is the default, or only this node."`
	Partial     bool   `help:"With --all, go on even if the node's list of keys may be incomplete."`
}

func (*resetCmd) Help() string {
	return `Use it after a successful login, for example. Top-ups, plans and blocks stay. For a group, it resets every limit except those with a global key,
and prepaid balances: lifetime quotas in which the key has only top-ups, or has begun to spend them. Naming such a balance is an error.
--all skips prepaid balances too. It resets one key after another, so it is not atomic.`
}

func (*resetCmd) Examples() string {
	return `openclaw-edge reset per-user alice
openclaw-edge reset per-user alice --lockout-only
openclaw-edge reset per-user --all --yes`
}

func (c *resetCmd) Run(s *session) error {
	s.confirm = c.Confirm
	if c.EncodedKey != "" {
		key, err := url.PathUnescape(c.EncodedKey)
		if err != nil || len(c.Key) > 0 {
			return usageError{errors.New("--encoded-key must be the only key, and be percent-encoded, such as a%3Db")}
		}
		c.Key = []string{key}
	}
	switch {
	case c.All:
		return c.resetAll(s)
	case c.Yes:
		return usageError{errors.New("--yes requires --all")}
	case c.Partial:
		return usageError{errors.New("--partial requires --all")}
	case len(c.Key) == 0:
		return usageError{errors.New("specify a key, such as alice, or use --all")}
	case slices.Equal(c.Key, []string{"*"}):
		s.warn("* is the name of one key, and not a wildcard; to reset every key, use --all")
	}
	return c.resetOne(s)
}

func (c *resetCmd) resetOne(s *session) error {
	var params []string
	done, nothing := "reset", "nothing to reset"
	if c.LockoutOnly {
		if c.EncodedKey == "" && slices.ContainsFunc(c.Key, func(word string) bool { return strings.HasPrefix(strings.ToLower(word), "only=") }) {
			return usageError{errors.New("--lockout-only cannot be combined with a key named only; give the key without its name")}
		}
		params, done = []string{"only", "lockout"}, "unlocked"
		nothing = "nothing to unlock"
	}
	var got api.Buckets
	args := keyedArgs{bucketArgs{Limit: c.Limit, Key: c.Key, Literal: c.EncodedKey != ""}, c.retryFlags}
	if _, err := args.post(s, "/v1/reset/", &got, params...); err != nil {
		return err
	}
	if got.NothingFound && len(got.Limits) > 0 {
		done = nothing
	}
	for _, b := range got.Limits {
		cleared := ""
		if b.Cleared != nil {
			cleared = "; cleared " + strconv.FormatInt(*b.Cleared, 10)
		}
		s.say("%s: %s has %d of %s tokens left%s", done, bucketName(b.Limit, b.Key), b.Tokens, number(b.Capacity+b.ToppedUp), cleared)
		if b.RestoredTopUps > 0 {
			s.warn("the reset of %s restored %s tokens of top-ups that were already spent", b.Limit, number(b.RestoredTopUps))
		}
	}
	for _, limit := range got.Skipped {
		s.say("skipped: %s is a prepaid balance, and keeps its usage", limit)
	}
	if len(got.Limits)+len(got.Skipped) == 0 {
		s.say("nothing was %s: the limits of %s have a global key; name one of them instead", done, c.Limit)
	} else if len(got.Limits) > 0 {
		s.warnReadAs(got.Limits[0].ReadAs)
	}
	return nil
}
