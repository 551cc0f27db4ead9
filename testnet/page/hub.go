package page

import (
	"context"
	"fmt"
	"net/http"
	"slices"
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

	requests requests

	faults    *faults
	traffic   *traffic
	rates     rates
	stores    map[string]string // fault by store
	starting  map[string]bool   // nodes to start once their last run has ended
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

// newHub returns a hub whose traffic the caller must close.
func newHub(testnet *local.Testnet) (*hub, error) {
	load, err := newTraffic(testnet)
	if err != nil {
		return nil, err
	}
	h := &hub{
		w: testnet, machines: testnet.Machines(), orders: make(chan func()), over: make(chan struct{}),
		faults: newFaults(testnet.Machines(), testnet.Between), traffic: load, watch: newWatch(),
		stores: map[string]string{}, starting: map[string]bool{},
	}
	h.publish(new(frame))
	return h, nil
}

// run turns until ctx ends. No order is left waiting: code that sends one sees over.
func (h *hub) run(ctx context.Context) {
	defer close(h.over)
	h.saw(fmt.Sprintf("started %s in %s", plural(len(h.machines), "node"), plural(len(h.faults.names), "region")), note)
	for ctx.Err() == nil {
		h.turn()
	}
}

// turn lets some time pass, does what is due, and tells the browsers.
func (h *hub) turn() {
	h.traffic.send()
	if err := h.w.Run(turnFor, nil); err != nil {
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
	text := english.Sprintf("converged %d ms after the repair: the running nodes have each other's usage", after.Milliseconds())
	switch up := len(h.w.Up()); {
	case up == len(h.machines):
		h.saw(text, good)
	case up > 1:
		h.saw(text+", but may lack some from the nodes that are down", note)
	}
}
