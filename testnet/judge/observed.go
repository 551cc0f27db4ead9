package judge

import (
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/crdt"
)

// Observed is what a run left behind: all that the judge needs to know. Toy clusters fill it, too.
type Observed struct {
	Limits   map[string]*Ideal
	Tallies  map[string]*Tally // by limit
	Takes    map[ID][]Take     // in order of time; none of an endless run
	Writers  map[string]Life   // the run behind each writer of slots
	Crashed  map[Life]time.Duration
	Samples  []Sample         // of the refill clocks
	Holdings map[ID][]Holding // what each node shows when all is quiet
	Events   []Event          // what was done, in order of time
	Missed   uint64           // takes beyond the most that are kept: nothing is known of them

	endless bool
	began   time.Time // time 0, for quotas
	takes   int
	buckets map[ID]*bucket
	swept   time.Duration // when buckets were last
	agrees  []agreement
}

// ID names a bucket.
type ID struct{ Limit, Key string }

// Life is one run of a machine's node, counted from 1. In the cluster it is a writer.
type Life struct {
	Machine string
	Number  int
}

// Take is one take as its taker saw it.
type Take struct {
	At               time.Duration
	Life             Life
	Cost             int64 // tokens
	Admitted, Backup bool
}

// Sample is what the refill clocks of all nodes show.
type Sample struct {
	At    time.Duration
	By    map[string]Shown // machine
	Sides [][]string       // machines that reach each other, perhaps through others

	refilled  [crdt.Policies]time.Duration // by all sides together, see refill
	elsewhere [crdt.Policies]time.Duration // by all but the largest side, since the network was whole
	spare     [crdt.Policies]time.Duration // by how much refilled was more than real time lately
	parted    time.Duration                // when a side fell apart last
}

// Shown is one machine's part of a Sample.
type Shown struct {
	Clock [crdt.Policies]time.Duration // the readings
	Speed [crdt.Policies]float64       // as its metric shows them: share of the configured rate
	Up    bool                         // it runs, and was fit for traffic once in this life
	Still bool                         // its clocks are paused, and will jump when they go on
}

// Holding is a bucket as one node shows it.
type Holding struct {
	Node  string
	Level int64            // millitokens
	Taken map[string]int64 // millitokens, by writer
}

// Event is something that was done to the cluster.
type Event struct {
	At   time.Duration
	Kind Kind
	Node string // that was started, or whose refill was paused or resumed

	// Of a Heal: how long after it everybody was first seen to know all that anybody had taken
	// before it; Never: not before the next event that undoes it, or the end.
	Agreed time.Duration
}

// Kind is what happened.
type Kind string

const (
	Start  Kind = "start"
	Pause  Kind = "pause" // of the refill daemon
	Resume Kind = "resume"
	Cut    Kind = "cut"
	Heal   Kind = "heal"
	Link   Kind = "link"
)

// Never is the time of what did not happen.
const Never time.Duration = -1

// The most that is kept of a run that keeps every take. Beyond it nothing is, and the judge says so.
const (
	mostTakes  = 8_000_000
	mostEvents = 20_000
)

// The newest that are kept of an endless run.
const (
	recentSamples = int(3 * time.Minute / SampleEvery)
	recentEvents  = 1000
)

// New is an empty history of a cluster that starts with these limits.
func New(limits []crdt.Definition) *Observed {
	o := &Observed{began: time.Now(), Limits: make(map[string]*Ideal), Tallies: make(map[string]*Tally), Takes: make(map[ID][]Take),
		Writers: make(map[string]Life), Crashed: make(map[Life]time.Duration), buckets: make(map[ID]*bucket)}
	o.Redefine(limits, 0)
	return o
}

// Endless makes o forget takes once they are tallied, and old samples and events: then its memory is bounded, and the laws that
// need every take have nothing to judge.
func (o *Observed) Endless() { o.endless = true }

// Redefine notes a new file at a time.
func (o *Observed) Redefine(limits []crdt.Definition, at time.Duration) {
	for name, i := range o.Limits {
		i.gone = i.gone || !slices.ContainsFunc(limits, func(d crdt.Definition) bool { return d.Name == name })
	}
	for _, d := range limits {
		now := definition{int64(d.Capacity / crdt.Token), d.Rate.PerSecond(), o.renewals(d.Interval())}
		i := o.Limits[d.Name]
		if i == nil {
			o.Limits[d.Name], o.Tallies[d.Name] = &Ideal{Capacity: now.capacity, Rate: now.rate, Policy: d.Policy, newest: now}, new(Tally)
			continue
		}
		anew := i.gone || i.Policy != d.Policy
		if anew {
			i.Reset++
		}
		if anew || i.newest.capacity != now.capacity || i.newest.rate != now.rate {
			i.Changes++
		}
		i.gone, i.Policy, i.newest = false, d.Policy, now
		i.Capacity, i.Rate = max(i.Capacity, now.capacity), max(i.Rate, now.rate)
	}
	for id, b := range o.buckets {
		b.ideal.apply(o.Limits[id.Limit].newest, at)
		b.real.apply(o.Limits[id.Limit].newest, at)
	}
}

// renewals is when quotas begin anew, in UTC.
func (o *Observed) renewals(w crdt.Interval) func(time.Duration) time.Duration {
	if w.Window == crdt.NoWindow {
		return nil
	}
	return func(after time.Duration) time.Duration {
		_, end := w.Around(o.began.Add(after), time.UTC)
		return end.Sub(o.began)
	}
}

// Note notes a take from one bucket, or from several, all or none.
func (o *Observed) Note(t Take, of ...ID) {
	o.tally(of, t)
	switch {
	case o.endless:
	case o.takes >= mostTakes:
		o.Missed++
	default:
		o.takes++
		for _, id := range of {
			o.Takes[id] = append(o.Takes[id], t)
		}
	}
}

// Sampled notes a sample.
func (o *Observed) Sampled(s Sample) {
	o.Samples = append(o.Samples, s)
	if o.endless {
		o.Samples = newest(o.Samples, recentSamples)
	}
}

// Happened notes an event.
func (o *Observed) Happened(e Event) {
	e.Agreed = Never
	if e.Kind == Cut || e.Kind == Link {
		o.agrees = nil // after the heals before, nobody may ever agree
	}
	if !o.endless && len(o.Events) >= mostEvents {
		return
	}
	o.Events = append(o.Events, e)
	if o.endless {
		o.Events = newest(o.Events, recentEvents)
	}
	if e.Kind == Heal {
		o.agrees = append(o.agrees, agreement{at: e.At})
	}
}

// newest cuts a list down when it has become twice as long as it may be.
func newest[T any](list []T, most int) []T {
	if len(list) < 2*most {
		return list
	}
	return slices.Clone(list[len(list)-most:])
}

// Crash notes when a life ended without a chance to say more.
func (o *Observed) Crash(l Life, at time.Duration) {
	if !o.endless {
		o.Crashed[l] = at
	}
}

// Signs notes how a life signs its slots.
func (o *Observed) Signs(writer string, l Life) {
	if !o.endless {
		o.Writers[writer] = l
	}
}

// WriterOf cuts the serial off a slot's name: all slots of a writer are its own.
func WriterOf(slot string) string {
	writer, _, _ := strings.Cut(slot, ".")
	return writer
}

// Admitted is the tokens admitted from a bucket, backups aside, and how many were offered.
func (o *Observed) Admitted(id ID) (admitted, offered int64) {
	for _, t := range o.Takes[id] {
		offered += t.Cost
		if t.Admitted && !t.Backup {
			admitted += t.Cost
		}
	}
	return admitted, offered
}
