package page

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/local"
)

// How often the hub turns, and how often it tells the browsers.
const (
	turnFor      = 100 * time.Millisecond
	publishEvery = 250 * time.Millisecond
)

// hub owns the testnet. Everything in it is run's alone, but for orders, over and newest.
type hub struct {
	w        *local.Testnet
	machines []local.Machine
	orders   chan func()
	over     chan struct{} // closed when run has returned
	newest   atomic.Pointer[frame]
	alerts   http.Handler // nil: none; set before run

	unscraped sync.Map // its keys are the regions that Prometheus is cut off from

	faults    *faults
	load      *load
	traffic   *traffic                 // replaces the flows of load; nil with the demo's limits
	stores    map[string]string        // fault by store
	starting  map[string]time.Duration // nodes to start, since when
	watch     *watch
	healed    time.Duration // when the heal was that the nodes have not agreed after yet
	agreeing  bool
	log       []entry
	points    []point
	entries   uint64
	seq       uint64 // of publications
	published time.Duration
	buckets   []bucketState // as of the last look at them
	lookAgain time.Duration // not before
}

func newHub(testnet *local.Testnet) *hub {
	h := &hub{
		w: testnet, machines: testnet.Machines(), orders: make(chan func()), over: make(chan struct{}),
		faults: newFaults(testnet.Machines(), testnet.Between), load: newLoad(), watch: newWatch(),
		stores: map[string]string{}, starting: map[string]time.Duration{},
	}
	h.publish(new(frame))
	return h
}

// run turns until ctx ends. No order is left waiting: code that sends one sees over.
func (h *hub) run(ctx context.Context) {
	defer close(h.over)
	h.saw(fmt.Sprintf("%d nodes in %d regions, under load", len(h.machines), len(h.faults.names)), note)
	for ctx.Err() == nil {
		h.turn()
	}
}

// turn lets some time pass, does what is due, and tells the browsers.
func (h *hub) turn() {
	flows := h.load.now()
	if h.traffic != nil {
		flows = nil
		h.traffic.send(h.load)
	}
	if err := h.w.Run(turnFor, flows); err != nil {
		h.saw(fmt.Sprintf("the testnet failed: %v", err), bad)
	}
	for more := true; more; {
		select {
		case do := <-h.orders:
			do()
		default:
			more = false
		}
	}
	h.start()
	if _, err := h.faults.apply(h.w, h.w.Now()); err != nil {
		h.saw(fmt.Sprintf("cannot apply a fault: %v", err), bad)
	}
	h.converged()
	if now := h.w.Now(); now-h.published >= publishEvery || h.seq == 0 {
		h.published = now
		h.look()
	}
}

// converged says when every node knows all that had been taken anywhere before the last heal.
func (h *hub) converged() {
	if !h.agreeing {
		return
	}
	var after time.Duration
	for _, e := range slices.Backward(h.w.Observed.Events) {
		if e.At < h.healed {
			break
		}
		if e.Kind == judge.Heal {
			if e.Agreed == judge.Never {
				return
			}
			after = max(after, e.Agreed)
		}
	}
	h.agreeing = false
	h.saw(fmt.Sprintf("converged %d ms after the network was repaired: every node has all earlier usage.%s", after.Milliseconds(), h.overdrafts()), good)
}

// overdrafts says how far over the limits the cluster ever was.
func (h *hub) overdrafts() string {
	if h.traffic != nil {
		return ""
	}
	var each []string
	for _, d := range h.w.Limits() {
		each = append(each, fmt.Sprintf("%s by %.0f tokens", d.Name, h.w.Observed.Tallies[d.Name].Overdraft))
	}
	return " Peak overshoot so far: " + strings.Join(each, ", ")
}
