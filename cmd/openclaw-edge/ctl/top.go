package ctl

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/openclaw/edge/node/api"
)

type topCmd struct {
	N    int  `short:"n" default:"20" placeholder:"N" help:"Number of buckets in each list, from 1 to 100 (default ${default})."`
	Once bool `help:"Print the lists once and exit."`
}

func (*topCmd) Help() string {
	return `Shows these lists, updated every second until Ctrl-C:

    HOT     most tokens taken in the last second, across the cluster
    EMPTY   less than one token left; buckets still in use come first
    DEBT    usage beyond the limit, which refill repays first
    LOCKED  keys that are locked out, the longest lockout first

Denied takes are not counted, and an empty bucket may be idle. "openclaw-edge denials" shows who is denied.
Hashed keys, such as API keys, are shown as their hash.`
}

func (*topCmd) Examples() string {
	return `openclaw-edge top
openclaw-edge top --once -n 5 -o json`
}

// Run shows the lists. The node answers when it has counted for a second; the ticker paces what
// fails sooner.
func (c *topCmd) Run(s *session) error {
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for shown := false; ; shown = true {
		var t api.Top
		_, err := s.ask("GET", fmt.Sprintf("/v1/top?n=%d", c.N), &t)
		switch {
		case s.ctx.Err() != nil && !c.Once:
			return nil
		case err != nil && (c.Once || !shown || errors.As(err, new(*problem))):
			return err
		case err != nil:
			fmt.Fprintf(s.errs, "openclaw-edge: %v\n", err)
		case !s.json:
			show(s, &t, time.Now())
		}
		if c.Once {
			return nil
		}
		select {
		case <-tick.C:
		case <-s.ctx.Done():
			return nil
		}
	}
}

// show writes in one go, so that a terminal does not flicker.
func show(s *session, t *api.Top, now time.Time) {
	var b bytes.Buffer
	if s.live {
		b.WriteString("\x1b[H\x1b[J") // to the upper left corner, and clear what is below
	}
	fmt.Fprintf(&b, "%s  %s: %s not full, %d empty, %d in debt\n", now.Format(time.TimeOnly), name(t.Node), Plural(t.Live, "bucket"), t.Dry, t.Indebted)
	list(&b, "HOT", t.HotKeys)
	list(&b, "EMPTY", t.DryKeys)
	list(&b, "DEBT", t.Debts)
	listLocked(&b, t)
	b.WriteString("\n")
	s.out.Write(b.Bytes())
}

func list(w io.Writer, title string, keys []api.TopKey) {
	if len(keys) == 0 {
		return
	}
	var rows [][]string
	for _, k := range keys {
		left := fmt.Sprintf("%d of %s", k.Tokens, number(k.Capacity+k.ToppedUp))
		if k.Unlimited {
			left = "unlimited"
		}
		rows = append(rows, []string{shortened(bucketName(k.Limit, k.Key)), number(k.Taken), left, rate(k.RefillRate), number(k.Debt)})
	}
	fmt.Fprintln(w)
	table(w, title+"|TAKEN/S|LEFT|REFILL|DEBT", rows)
}

func listLocked(w io.Writer, t *api.Top) {
	if len(t.LockedKeys) == 0 {
		return
	}
	var rows [][]string
	for _, k := range t.LockedKeys {
		rows = append(rows, []string{shortened(bucketName(k.Limit, k.Key)), span(float64(k.LockedForMS))})
	}
	_, _ = fmt.Fprintln(w) // to a buffer
	table(w, fmt.Sprintf("LOCKED (%d)|ENDS IN", t.Locked), rows)
}
