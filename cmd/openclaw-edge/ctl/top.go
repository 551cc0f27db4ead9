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
	N    int  `short:"n" default:"20" placeholder:"N" help:"Keys in each list, 1 to 100 (default ${default})."`
	Once bool `help:"Show it once, and end."`
}

func (*topCmd) Help() string {
	return `Three lists, counted anew each second until Ctrl-C:

    HOT    what was taken most in the last second, by the whole cluster
    EMPTY  buckets without a whole token; those still asked for come first
    DEBT   what several nodes admitted at once beyond the limit; refill pays it first

Refused takes are not counted: a key that keeps asking an empty bucket shows under EMPTY, with the
takes that refill allows. Keys are shown as the node keeps them: a hashed API key as its hash.`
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
	b.WriteString("\n")
	s.out.Write(b.Bytes())
}

func list(w io.Writer, title string, keys []api.TopKey) {
	if len(keys) == 0 {
		return
	}
	var rows [][]string
	for _, k := range keys {
		rows = append(rows, []string{shortened(bucketName(k.Limit, k.Key)), number(k.Taken), fmt.Sprintf("%d of %s", k.Tokens, number(k.Capacity+k.ToppedUp)), rate(k.RefillRate), number(k.Debt)})
	}
	fmt.Fprintln(w)
	table(w, title+"|TAKEN/S|LEFT|REFILL|DEBT", rows)
}
