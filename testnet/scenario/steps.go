package scenario

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/memnet"
)

// ofNode is what can be done to a single node.
var ofNode = map[string]func(net *local.Testnet, node string) error{
	"crash":  (*local.Testnet).Crash,
	"stop":   (*local.Testnet).Stop,
	"start":  (*local.Testnet).Start,
	"pause":  func(net *local.Testnet, node string) error { return net.Pause(node, true) },
	"resume": func(net *local.Testnet, node string) error { return net.Pause(node, false) },
}

// step reads what is done to the testnet.
func (p *parser) step(l *line) func(*local.Testnet) error {
	switch verb := l.choose("disconnect", "reconnect", "link", "crash", "stop", "start", "pause", "resume", "skew", "reload", "burst"); verb {
	case "disconnect":
		from, way, to := p.sides(l, "from", "->")
		return func(net *local.Testnet) error {
			err := net.Cut(from, to)
			if err == nil && way == "from" {
				err = net.Cut(to, from)
			}
			return err
		}
	case "reconnect":
		from, to := nodes, nodes
		if !l.accept("all") {
			from = p.place(l, nil)
		}
		if len(from) < len(to) && l.more() {
			l.must("to")
			to = p.place(l, from)
		}
		return func(net *local.Testnet) error { return net.Heal(from, to) }
	case "link":
		return p.link(l)
	case "skew":
		nodes, ahead := p.place(l, nil), l.offset("the clock offset")
		return each(nodes, func(net *local.Testnet, node string) error { return net.Skew(node, ahead) })
	case "reload":
		return p.reload(l)
	case "burst":
		return p.burst(l)
	default:
		return each(p.place(l, nil), ofNode[verb])
	}
}

// burstKey begins the bucket key of every burst.
const burstKey = "burst at "

// burst reads a limit and a number of simultaneous requests. Bursts at different times use different buckets.
func (p *parser) burst(l *line) func(*local.Testnet) error {
	limit, count := p.anyLimit(l), l.count("the number of requests", maxBurst)
	return func(net *local.Testnet) error {
		return net.Burst(judge.ID{Limit: limit, Key: burstKey + net.Now().String()}, int(count))
	}
}

// each does one thing to several nodes.
func each(nodes []string, do func(net *local.Testnet, node string) error) func(*local.Testnet) error {
	return func(net *local.Testnet) error {
		for _, n := range nodes {
			if err := do(net, n); err != nil {
				return err
			}
		}
		return nil
	}
}

// link reads what the links of one direction, or of both, are like.
func (p *parser) link(l *line) func(*local.Testnet) error {
	from, way, to := p.sides(l, "->", "<->")
	var link memnet.Link
	for ok := true; ok && l.err == nil; ok = l.more() {
		switch l.choose("delay", "jitter", "loss", "duplicate", "reorder") {
		case "delay":
			link.Delay = l.duration("the one-way delay")
		case "jitter":
			link.Jitter = l.duration("the jitter")
		case "loss":
			link.Loss = l.share("the percentage of packets lost")
		case "duplicate":
			link.Duplicate = l.share("the percentage of packets duplicated")
		case "reorder":
			link.Reorder = l.share("the percentage of packets reordered")
		}
	}
	return func(net *local.Testnet) error {
		err := net.Link(from, to, link)
		if err == nil && way == "<->" {
			err = net.Link(to, from, link)
		}
		return err
	}
}

// reload reads the node that gets a new file, and the one limit that differs in it.
func (p *parser) reload(l *line) func(*local.Testnet) error {
	w := l.next("the node that reloads its config")
	if l.err == nil && (!slices.Contains(nodes, w.text)) {
		l.fail(w, "unknown node %q; use one of %s", w.text, strings.Join(nodes, ", "))
	}
	name := l.peek()
	d := p.limit(l)
	if l.err == nil && !slices.Contains(p.limitNames(), name) {
		l.fail(l.words[0], "unknown limit %q; use the name of a defined limit", name)
	}
	if d.Strict != p.isStrict(name) {
		l.fail(l.words[0], "a reload cannot change whether %s is strict; write strict in both lines or in neither", name)
	}
	return func(net *local.Testnet) error {
		limits := net.Limits()
		limits[slices.IndexFunc(limits, func(o crdt.Definition) bool { return o.Name == d.Name })] = d
		return net.Reload(w.text, limits)
	}
}
