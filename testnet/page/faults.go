package page

import (
	"errors"
	"slices"
	"time"

	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/memnet"
)

// How a region or a link is cut. Directions of a link are named by its regions' order.
const (
	whole = ""
	both  = "both"
	in    = "in"    // a region: it hears nobody
	out   = "out"   // a region: nobody hears it
	there = "there" // a link: from its first region to its second
	back  = "back"
	flap  = "flap" // cut for flapDown, whole for flapUp, and so on
)

// A flap is down for longer than the lease, so that it shows, and up for long enough to begin anew.
const (
	flapDown = 4 * time.Second
	flapUp   = 4 * time.Second
)

// A slow and lossy WAN: every link between regions is so many times slower, and loses packets.
const (
	slowTimes = 3
	slowLoss  = 0.1
)

var (
	regionModes = []string{whole, both, in, out, flap}
	linkModes   = []string{whole, both, there, back, flap}
)

// network is the links of the testnet, or of a test.
type network interface {
	Cut(from, to []string) error  // this direction
	Heal(from, to []string) error // both directions, and all that was done to them
	Link(from, to []string, link memnet.Link) error
}

// faults is which switches of the network are on, and what the testnet was told of them. It
// belongs to the hub.
type faults struct {
	names   []string            // of the regions, in order
	nodes   map[string][]string // by region
	normal  func(from, to string) memnet.Link
	regions map[string]mode
	links   map[pair]mode // the regions in order
	slow    bool

	told map[pair]condition // by direction
}

// mode is how something is cut, and since when.
type mode struct {
	how   string
	since time.Duration
}

type pair struct {
	From string `json:"from"`
	To   string `json:"to"`
}

// condition is what holds for one direction between two regions.
type condition struct{ cut, slow bool }

func newFaults(machines []local.Machine, normal func(from, to string) memnet.Link) *faults {
	f := &faults{nodes: map[string][]string{}, normal: normal,
		regions: map[string]mode{}, links: map[pair]mode{}, told: map[pair]condition{}}
	for _, m := range machines {
		if f.nodes[m.Region] == nil {
			f.names = append(f.names, m.Region)
		}
		f.nodes[m.Region] = append(f.nodes[m.Region], m.Name)
	}
	return f
}

// pairs are the links, each once.
func (f *faults) pairs() (ps []pair) {
	for i, a := range f.names {
		for _, b := range f.names[i+1:] {
			ps = append(ps, pair{a, b})
		}
	}
	return ps
}

// link is the pair of two regions in order, and whether they came the other way round.
func (f *faults) link(a, b string) (p pair, turned, ok bool) {
	i, j := slices.Index(f.names, a), slices.Index(f.names, b)
	if i < 0 || j < 0 || i == j {
		return pair{}, false, false
	}
	if i > j {
		return pair{b, a}, true, true
	}
	return pair{a, b}, false, true
}

func (m mode) down(now time.Duration) bool {
	return m.how == flap && (now-m.since)%(flapDown+flapUp) < flapDown
}

// wanted is what the switches say of one direction at a time.
func (f *faults) wanted(from, to string, now time.Duration) condition {
	a, b := f.regions[from], f.regions[to]
	p, turned, _ := f.link(from, to)
	l := f.links[p]
	cut := a.how == both || a.how == out || a.down(now) ||
		b.how == both || b.how == in || b.down(now) ||
		l.how == both || l.how == there && !turned || l.how == back && turned || l.down(now)
	return condition{cut: cut, slow: f.slow}
}

// apply tells the testnet what changed, and whether anything was mended. Heal mends both
// directions and the link's settings at once, so what is to stay is laid on again. The link comes first: it may undo a cut.
func (f *faults) apply(w network, now time.Duration) (mended bool, err error) {
	for _, p := range f.pairs() {
		changed, lifted := false, false
		ways := []pair{p, {p.To, p.From}}
		for _, way := range ways {
			want, told := f.wanted(way.From, way.To, now), f.told[way]
			changed = changed || want != told
			lifted = lifted || told.cut && !want.cut || told.slow && !want.slow
		}
		if !changed {
			continue
		}
		if lifted {
			mended = true
			err = errors.Join(err, w.Heal(f.nodes[p.From], f.nodes[p.To]))
		}
		for _, way := range ways {
			want, from, to := f.wanted(way.From, way.To, now), f.nodes[way.From], f.nodes[way.To]
			if want.slow {
				link := f.normal(way.From, way.To)
				link.Delay, link.Jitter, link.Loss = slowTimes*link.Delay, slowTimes*link.Jitter+link.Delay/2, slowLoss
				err = errors.Join(err, w.Link(from, to, link))
			}
			if want.cut {
				err = errors.Join(err, w.Cut(from, to))
			}
			f.told[way] = want
		}
	}
	return mended, err
}

// clear turns everything off.
func (f *faults) clear() {
	clear(f.regions)
	clear(f.links)
	f.slow = false
}
