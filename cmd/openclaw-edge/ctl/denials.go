package ctl

import (
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/cmd/cli"
	"github.com/openclaw/edge/node/api"
)

type denialsCmd struct {
	Limit string       `placeholder:"LIMIT" help:"Show only this limit, or the limits of this group."`
	Key   cli.Repeated `placeholder:"KEY" help:"Show only this key. It may be one part of a composite key, or a customer such as org=acme."`
	N     int          `short:"n" default:"100" placeholder:"N" help:"Number of rows, from 1 to 1000 (default ${default})."`
}

func (*denialsCmd) Help() string {
	return `Lists the keys that any node has denied, the most denied first, with the cost of the last denial and a recent request. A row ends after an hour without a denial, or when its node restarts. The last line says since when the records are complete.

A reason marked (shadow) means that the requests were allowed, because the limit is in shadow mode. The reason no_key counts requests without a usable key.
Hashed keys, such as API keys, are shown as their hash.`
}

func (*denialsCmd) Examples() string {
	return `openclaw-edge denials
openclaw-edge denials --limit daily --key ann -o json`
}

func (c *denialsCmd) Run(s *session) error {
	query := url.Values{"limit": {c.Limit}, "key": c.Key, "n": {strconv.Itoa(c.N)}}
	var all api.Denials
	if _, err := s.ask("GET", "/v1/denials?"+query.Encode(), &all); err != nil {
		return err
	}
	if len(all.Missing) > 0 {
		s.warn("the denials of these members are missing, because they do not respond: %s", strings.Join(all.Missing, ", "))
	}
	if s.json {
		return nil
	}
	if len(all.Denials) == 0 {
		s.say("%s", c.nothingFound())
	} else {
		var rows [][]string
		for _, d := range all.Denials {
			rows = append(rows, denialRow(&d))
		}
		table(s.out, "COUNT|LIMIT|KEY|REASON|COST|FIRST (UTC)|LAST (UTC)|REQUEST", rows)
		s.say("")
	}
	if all.Dropped > 0 {
		s.say("%d denials of rarely denied keys were dropped for lack of room.", all.Dropped)
	}
	s.say("%s", coverage(&all))
	return nil
}

func (c *denialsCmd) nothingFound() string {
	if len(c.Key) == 0 {
		return "No denial is on record."
	}
	return "No denial of " + name(api.Redact(c.Key[0])) + ` is on record. --key takes one value, or one NAME=VALUE with a name from "openclaw-edge limits".`
}

// coverage says for which period and members the rows include every denial.
func coverage(all *api.Denials) string {
	period := timeOfDay(all.Since) + " UTC (" + max(0, time.Since(all.Since)).Round(time.Second).String() + " ago)"
	if len(all.Missing) > 0 {
		return "The records are incomplete: they cover only the members that responded, since " + period + "."
	}
	return "The records are complete since " + period + "."
}

// timeOfDay formats a time in UTC. It adds the date if the time could be mistaken for a more recent
// one.
func timeOfDay(t time.Time) string {
	if time.Since(t) > 12*time.Hour {
		return t.UTC().Format(time.DateTime)
	}
	return t.UTC().Format(time.TimeOnly)
}

func denialRow(d *api.Denial) []string {
	key, reason := shortened(name(d.Key)), name(string(d.Reason))
	if d.Reason == api.ReasonNoKey {
		key = "-"
	}
	if d.Locked {
		reason += " (locked)"
	}
	if d.Shadow {
		reason += " (shadow)"
	}
	count, cost := strconv.FormatUint(d.Count, 10), strconv.FormatInt(d.Cost, 10)
	return []string{count, name(d.Limit), key, reason, cost, timeOfDay(d.FirstAt), timeOfDay(d.LastAt), requestText(d.Request)}
}

// requestText returns a sample such as "GET api.example/orders from 203.0.113.7".
func requestText(r *api.DeniedRequest) string {
	if r == nil {
		return "-"
	}
	words := slices.DeleteFunc([]string{r.Method, r.Host + r.Path}, func(word string) bool { return word == "" })
	for i, word := range words {
		words[i] = shortened(name(word))
	}
	if r.IP != "" {
		words = append(words, "from", name(r.IP))
	}
	return strings.Join(words, " ")
}
