package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/edge/crdt"
)

func (w *Weather) note(c *Cluster, format string, args ...any) {
	w.Log = append(w.Log, fmt.Sprintf("%8v  ", c.Now().Round(time.Millisecond))+fmt.Sprintf(format, args...))
}

// happen injects one random event.
func (w *Weather) happen(c *Cluster) {
	m := c.Machines[w.random.IntN(len(c.Machines))]
	switch w.random.IntN(12) {
	case 0, 1, 2:
		w.sever(c, m, false)
	case 3, 4:
		w.sever(c, m, true)
	case 5, 6:
		if m.Fit() && len(c.Up()) > 2 {
			w.note(c, "crash %s", m.Name)
			if err := c.Crash(m); err != nil {
				c.fail(err)
			}
			w.waiting[m] = true
		}
	case 7:
		if m.Fit() && len(c.Up()) > 2 {
			w.note(c, "stop %s", m.Name)
			c.Stop(m)
			w.waiting[m] = true
		}
	case 8:
		w.join(c)
	case 9:
		w.forget(c, m)
	case 10:
		w.reload(c, m)
	case 11:
		if m.Fit() {
			w.paused[m] = !w.paused[m]
			w.note(c, "refill of %s paused: %v", m.Name, w.paused[m])
			m.Node.SetRefillPaused(w.paused[m])
		}
	}
}

// sever cuts m, and sometimes further machines, off from the others. Sometimes it cuts only the link between two machines.
func (w *Weather) sever(c *Cluster, m *Machine, oneWay bool) {
	side := []*Machine{m}
	var other []*Machine
	for _, o := range c.Machines {
		if o != m && w.random.IntN(4) == 0 {
			side = append(side, o)
		}
	}
	for _, o := range c.Machines {
		if !slices.Contains(side, o) {
			other = append(other, o)
		}
	}
	if w.random.IntN(3) == 0 && len(other) > 0 { // a pair only
		side, other = side[:1], other[:1]
	}
	if len(other) == 0 {
		return
	}
	if oneWay {
		c.CutOneWay(side, other)
	} else {
		c.Cut(side, other)
	}
	w.cuts++
	w.cut[w.cuts] = [2][]*Machine{side, other}
	w.note(c, "cut %s from %s, one way: %v", names(side), names(other), oneWay)
}

func names(ms []*Machine) (s []string) {
	for _, m := range ms {
		s = append(s, m.Name)
	}
	return s
}

// mend heals some partitions and restarts some stopped machines, at random.
func (w *Weather) mend(c *Cluster) {
	for n := range w.cuts + 1 {
		if _, is := w.cut[n]; is && w.random.IntN(16) == 0 {
			w.heal(c, n)
		}
	}
	for _, m := range c.Machines {
		if w.waiting[m] && !w.gone[m] && m.Ended() && w.random.IntN(8) == 0 {
			w.restart(c, m)
		}
	}
}

// heal ends partition n. It also heals links that another partition has cut too, which is simpler and weakens none of the checks.
func (w *Weather) heal(c *Cluster, n int) {
	c.Heal(w.cut[n][0], w.cut[n][1])
	delete(w.cut, n)
	w.note(c, "heal cut %d", n)
}

func (w *Weather) restart(c *Cluster, m *Machine) {
	w.note(c, "start %s", m.Name)
	m.old = pick(w.files, 0, 0, 1, 2)
	if err := c.Start(m); err != nil {
		c.fail(err)
	}
	delete(w.waiting, m)
	delete(w.paused, m)
}

// join adds a machine, unless two have been added already.
func (w *Weather) join(c *Cluster) {
	if len(c.Machines) >= w.Nodes+2 {
		return
	}
	m := c.Add(w.Regions[w.random.IntN(w.Nodes)])
	w.note(c, "a newcomer: %s in %s", m.Name, m.Region)
	w.neighbours(c, m)
	w.restart(c, m)
}

// forget removes a machine that is down from the cluster's members. It does so at most once per run.
func (w *Weather) forget(c *Cluster, m *Machine) {
	up := c.Up()
	if !w.waiting[m] || w.gone[m] || len(up) < 3 || len(w.gone) > 0 {
		return
	}
	err := up[0].Node.Forget(m.Name, false)
	w.note(c, "%s forgets %s: %v", up[0].Name, m.Name, err)
	if err == nil {
		w.gone[m], m.missed = true, false
	}
}

// reload changes a rate, or now and then a capacity.
func (w *Weather) reload(c *Cluster, m *Machine) {
	if !m.Fit() || w.reloads >= 2 {
		return
	}
	w.reloads++
	limits := c.Limits()
	d := &limits[0]
	if w.random.IntN(2) == 0 {
		d = &limits[2]
		d.Capacity += 5 * crdt.Token
	} else {
		d.Rate, _ = crdt.ParseRate(fmt.Sprintf("%g", d.Rate.PerSecond()*pick(w.random, 0.5, 2)))
	}
	w.note(c, "reload via %s: %s is now %d, %v/s", m.Name, d.Name, d.Capacity/crdt.Token, d.Rate)
	if err := c.Reload(m, limits); err != nil {
		w.note(c, "refused: %v", err) // the node has no room for another limit name
	}
}

// rewrite gives one node a random config: a rate, a capacity or a policy changes, or a limit is added or removed. The config may also be an old one,
// which no node may apply. rewrite has its own random source, so that it does not affect the faults of a seed.
func (w *Weather) rewrite(c *Cluster) {
	m := c.Machines[w.files.IntN(len(c.Machines))]
	if !m.Fit() {
		return
	}
	limits := c.Limits()
	busy, fair, half := &limits[0], &limits[1], &limits[2]
	again := func(name string) bool { // removes a limit, and reports whether it was already absent
		i := slices.IndexFunc(limits, func(d crdt.Definition) bool { return d.Name == name })
		if i >= 0 {
			limits = slices.Delete(limits, i, i+1)
		}
		return i < 0
	}
	what := ""
	switch w.files.IntN(9) {
	case 0, 1:
		busy.Rate = w.rate(0, 0.5, 1, 2)
		what = fmt.Sprintf("busy at %v/s", busy.Rate)
	case 2:
		fair.Rate = w.rate(1, 0.5, 1, 2)
		what = fmt.Sprintf("fair at %v/s", fair.Rate)
	case 3, 4:
		half.Capacity = w.Limits[2].Capacity * crdt.Milli(1+w.files.IntN(4)) / 2
		what = fmt.Sprintf("half of %d", half.Capacity/crdt.Token)
	case 5:
		half.Policy = crdt.Policy(w.files.IntN(2))
		what = fmt.Sprintf("half on %v", half.Policy)
	case 6:
		what = "without many"
		if again("many") {
			limits = append(limits, w.Limits[4])
			what = "with many"
		}
	case 7:
		what = "without new"
		if again("new") {
			limits = append(limits, w.limit("new", 10, 1, crdt.Quorum))
			what = "with new"
		}
	case 8:
		w.note(c, "another file for %s: an old file", m.Name)
		c.ReloadOld(m, 1+w.files.IntN(len(c.files)))
		return
	}
	w.note(c, "another file for %s: %s", m.Name, what)
	if err := c.Reload(m, limits); err != nil {
		w.note(c, "refused: %v", err) // the node has no room for another limit name
	}
}

// rate returns the initial rate of a limit, multiplied by a randomly chosen factor.
func (w *Weather) rate(limit int, factors ...float64) crdt.Rate {
	r, _ := crdt.ParseRate(fmt.Sprintf("%g", w.Limits[limit].Rate.PerSecond()*pick(w.files, factors...)))
	return r
}

// clear ends all faults and starts all nodes that are not gone for good.
func (w *Weather) clear(c *Cluster) {
	clear(w.cut)
	c.HealAll()
	for _, m := range c.Machines {
		if w.paused[m] && m.Node != nil {
			m.Node.SetRefillPaused(false)
		}
	}
	for range 100 {
		for _, m := range c.Machines {
			if w.waiting[m] && !w.gone[m] && m.Ended() {
				w.restart(c, m)
			}
		}
		time.Sleep(100 * time.Millisecond)
	}
}
