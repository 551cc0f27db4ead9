package ctl

import (
	"encoding/json"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

// showBalances shows each chain as one balance with its parts, and the latest top-ups.
func showBalances(s *session, usage *api.Usage) {
	left := map[string]string{}
	for _, u := range usage.Limits {
		left[u.Limit] = capacityText(float64(u.Remaining), u.Unlimited)
	}
	for _, c := range usage.Chains {
		var parts []string
		for _, quota := range c.Quotas {
			if tokens, own := left[quota]; own {
				parts = append(parts, name(quota)+" "+tokens)
			}
		}
		if parts != nil {
			s.say("balance: %s (%s)", capacityText(float64(c.Left), c.Unlimited), strings.Join(parts, ", then "))
		}
	}
	for _, u := range usage.Limits {
		for _, t := range usage.TopUps[u.Limit] {
			s.say("top-up %s: %d for %s, %s", name(t.ID), t.Tokens, name(u.Limit), topUpStatus(t))
		}
	}
}

// paidOrRefills describes which quotas of a chain have paid or, if none has, how the limit refills.
// For a chain, the window of the first quota would not describe the whole balance.
func paidOrRefills(spent api.Spent, perSecond float64, q *api.Quota) string {
	if len(spent) == 0 {
		return refills(perSecond, q)
	}
	return paidBy(spent)
}

func paidBy(spent api.Spent) string {
	var parts []string
	for _, quota := range slices.Sorted(maps.Keys(spent)) {
		parts = append(parts, strconv.FormatInt(spent[quota], 10)+" from "+name(quota))
	}
	return "spent " + strings.Join(parts, " and ")
}

func topUpStatus(t api.TopUp) string {
	switch {
	case t.Revoked:
		return "revoked"
	case t.Expired:
		return "expired"
	}
	return "applied"
}

type topupsCmd struct{ bucketArgs }

func (*topupsCmd) Help() string {
	return `Lists all top-ups that the node remembers, oldest first, including revoked ones. "openclaw-edge usage" shows only the latest ten.`
}

func (*topupsCmd) Examples() string {
	return `openclaw-edge topups credits org=acme`
}

func (c *topupsCmd) Run(s *session) error {
	all := []api.TopUp{}
	var page api.TopUps
	for params := []string(nil); params == nil || page.Next != ""; params = []string{"after", page.Next} {
		status, body, err := c.call(s, "GET", "/v1/topup/", params)
		if err != nil {
			_, err = s.decode(status, body, err, nil)
			return err
		}
		page = api.TopUps{}
		if err := s.unmarshal(body, &page); err != nil {
			return err
		}
		all = append(all, page.TopUps...)
	}
	slices.SortStableFunc(all, func(a, b api.TopUp) int { return a.At.Compare(b.At) })
	s.warnReadAs(page.ReadAs)
	page.TopUps = all
	if s.json {
		return json.NewEncoder(s.out).Encode(page)
	}
	if len(all) == 0 {
		s.say("%s has no top-ups", bucketName(page.Limit, page.Key))
		return nil
	}
	rows := make([][]string, len(all))
	for i, t := range all {
		rows[i] = []string{name(t.ID), strconv.FormatInt(t.Tokens, 10), t.At.Local().Format(time.RFC3339), topUpStatus(t)}
	}
	table(s.out, "ID|TOKENS|AT|STATUS", rows)
	return nil
}
