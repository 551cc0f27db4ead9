package page

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/openclaw/edge/testnet/local"
)

// command is the body of POST /do.
//
//	{"do":"region","name":"eu","mode":"both|in|out|flap|"}      disconnects a region; "" reconnects it
//	{"do":"link","from":"eu","to":"us","mode":"both|there|back|flap|"}
//	{"do":"node","name":"eu-1","act":"crash|start|restart|pause|resume"}
//	{"do":"store","name":"kv|redis","fault":"429|500|hang|down|…|"}
//	{"do":"unscraped","name":"eu","on":true}                    cuts Prometheus off from a region
//	{"do":"slow","on":true}  {"do":"flood","on":true}  {"do":"load","times":2}  {"do":"repair"}
type command struct {
	Do    string  `json:"do"`
	Name  string  `json:"name"`
	From  string  `json:"from"`
	To    string  `json:"to"`
	Mode  string  `json:"mode"`
	Act   string  `json:"act"`
	Fault string  `json:"fault"`
	On    bool    `json:"on"`
	Times float64 `json:"times"`
}

// mistake is a command that makes no sense: the one who sent it has to change it.
type mistake struct{ detail string }

func (m *mistake) Error() string { return m.detail }

func mistaken(format string, args ...any) error { return &mistake{fmt.Sprintf(format, args...)} }

// readCommand reads one command and nothing else.
func readCommand(r io.Reader) (c command, err error) {
	d := json.NewDecoder(r)
	d.DisallowUnknownFields()
	if err := d.Decode(&c); err != nil {
		return c, mistaken(`invalid command (%v); send one JSON object such as {"do":"region","name":"eu","mode":"both"}`, err)
	}
	if _, err := d.Token(); err != io.EOF {
		return c, mistaken("the body contains more than one command; send one at a time")
	}
	return c, nil
}

// Loads are how many times the load can be.
var loads = []float64{0, 0.5, 1, 2, 4}

// do carries a command out and says what was done.
func (h *hub) do(c command) (done string, err error) {
	switch c.Do {
	case "region":
		done, err = h.doRegion(c)
	case "link":
		done, err = h.doLink(c)
	case "node":
		done, err = h.doNode(c)
	case "store":
		done, err = h.doStore(c.Name, c.Fault)
	case "unscraped":
		done, err = h.doUnscraped(c)
	case "slow":
		done = "the WAN is slow and lossy: 3× latency and 10% packet loss"
		if !c.On {
			done = "the WAN is normal again"
		}
		h.faults.slow = c.On
		err = h.cutOrMend()
	case "flood":
		if c.On && h.traffic.flood == nil {
			return "", mistaken("a flood needs a limit that is not global, strict or a concurrency limit")
		}
		h.traffic.flooding = c.On
		done = "flood of new keys started"
		if !c.On {
			done = "flood of new keys stopped"
		}
	case "load":
		if !slices.Contains(loads, c.Times) {
			return "", mistaken("load times %g: must be one of %v", c.Times, loads)
		}
		h.traffic.times = c.Times
		done = fmt.Sprintf("load: %g times the normal load", c.Times)
	case "repair":
		return h.healAll()
	default:
		return "", mistaken(`"do":%q is unknown; use region, link, node, store, slow, flood, load, unscraped or repair`, c.Do)
	}
	if err != nil {
		return "", err
	}
	h.did(done, toneOf(c))
	return done, nil
}

// toneOf tells breaking from mending.
func toneOf(c command) string {
	if c.Mode == whole && c.Fault == "" && !c.On && c.Act != "crash" && c.Act != "restart" && c.Act != "pause" {
		return good
	}
	return bad
}

func (h *hub) doRegion(c command) (string, error) {
	if !slices.Contains(h.faults.names, c.Name) {
		return "", mistaken("unknown region %q; use one of %s", c.Name, strings.Join(h.faults.names, ", "))
	}
	if !slices.Contains(regionModes, c.Mode) {
		return "", mistaken(`"mode":%q is unknown for a region; use "both", "in", "out", "flap" or ""`, c.Mode)
	}
	says := map[string]string{
		whole: c.Name + " is reconnected",
		both:  c.Name + " is cut off",
		in:    "dropping traffic from other regions to " + c.Name,
		out:   "dropping traffic from " + c.Name + " to other regions",
		flap:  fmt.Sprintf("%s flaps: cut off for %v, connected for %v", c.Name, flapDown, flapUp),
	}
	h.faults.regions[c.Name] = mode{c.Mode, h.w.Now()}
	return says[c.Mode], h.cutOrMend()
}

func (h *hub) doLink(c command) (string, error) {
	p, turned, ok := h.faults.link(c.From, c.To)
	if !ok {
		return "", mistaken("no link from %q to %q; the regions are %s", c.From, c.To, strings.Join(h.faults.names, ", "))
	}
	if !slices.Contains(linkModes, c.Mode) {
		return "", mistaken(`"mode":%q is unknown for a link; use "both", "there", "back", "flap" or ""`, c.Mode)
	}
	how := c.Mode
	if turned && how == there {
		how = back
	} else if turned && how == back {
		how = there
	}
	name := p.From + "–" + p.To
	says := map[string]string{
		whole: "link " + name + " is reconnected",
		both:  "link " + name + " is cut off",
		there: fmt.Sprintf("link %s: dropping traffic from %s to %s", name, p.From, p.To),
		back:  fmt.Sprintf("link %s: dropping traffic from %s to %s", name, p.To, p.From),
		flap:  fmt.Sprintf("link %s flaps: cut off for %v, connected for %v", name, flapDown, flapUp),
	}
	h.faults.links[p] = mode{how, h.w.Now()}
	return says[how], h.cutOrMend()
}

func (h *hub) doNode(c command) (string, error) {
	if !slices.ContainsFunc(h.machines, func(m local.Machine) bool { return m.Name == c.Name }) {
		return "", mistaken("unknown node %q; the page lists all nodes", c.Name)
	}
	switch c.Act {
	case "crash":
		delete(h.starting, c.Name)
		return c.Name + " was killed", h.w.Crash(c.Name)
	case "start":
		if h.w.State(c.Name).Up {
			return "", fmt.Errorf("%s is running already", c.Name)
		}
		h.starting[c.Name] = true
		return c.Name + " is starting", nil
	case "restart":
		err := h.w.Stop(c.Name)
		if err == nil {
			h.starting[c.Name] = true
		}
		return c.Name + " is restarting gracefully", err
	case "pause":
		return c.Name + "'s refill daemon is paused", h.w.Pause(c.Name, true)
	case "resume":
		return c.Name + "'s refill daemon is running again", h.w.Pause(c.Name, false)
	}
	return "", mistaken(`"act":%q is unknown; use crash, start, restart, pause or resume`, c.Act)
}

var storeNames = map[string]string{"kv": "KV", "redis": "Redis"}

func (h *hub) doStore(name, fault string) (string, error) {
	shown, ok := storeNames[name]
	if !ok {
		return "", mistaken("unknown store %q; use kv or redis", name)
	}
	if err := h.w.Fault(name, fault); err != nil {
		return "", err
	}
	h.stores[name] = fault
	switch fault {
	case "":
		return shown + " is repaired", nil
	case "429", "500":
		return shown + " returns " + fault, nil
	case "hang":
		return shown + " hangs: it accepts requests but never responds", nil
	}
	return shown + " is " + fault, nil
}

// cutOrMend makes the network what its switches say now. After what mends, the nodes are watched until they agree.
func (h *hub) cutOrMend() error {
	now := h.w.Now()
	mended, err := h.faults.apply(h.w, now)
	h.healed, h.agreeing = now, mended
	return err
}

// healAll turns every fault off and starts every node that is down. The load stays as it is,
// but for the flood. What cannot be mended does not keep the rest from it.
func (h *hub) healAll() (string, error) {
	h.faults.clear()
	h.unscraped.Clear()
	errs := []error{h.cutOrMend()}
	h.traffic.flooding = false
	for _, name := range []string{"kv", "redis"} {
		if h.stores[name] != "" {
			_, err := h.doStore(name, "")
			errs = append(errs, err)
		}
	}
	for _, m := range h.machines {
		switch s := h.w.State(m.Name); {
		case !s.Up:
			h.starting[m.Name] = true
		case s.Cluster.RefillPaused:
			errs = append(errs, h.w.Pause(m.Name, false))
		}
	}
	done := "all faults are cleared"
	h.did(done, good)
	return done, errors.Join(errs...)
}

// start starts the nodes that wait for it, as soon as their last runs have ended.
func (h *hub) start() {
	for name := range h.starting {
		if h.w.State(name).Exiting {
			continue
		}
		delete(h.starting, name)
		if err := h.w.Start(name); err != nil {
			h.saw(fmt.Sprintf("%s did not start: %v", name, err), bad)
		}
	}
}
