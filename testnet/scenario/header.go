package scenario

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/testnet/judge"
	"github.com/openclaw/edge/testnet/sim"
)

// limit reads a definition; parts that are not said are as the config's defaults.
func (p *parser) limit(l *line) (d crdt.Definition) {
	w := l.next("the limit's name")
	if l.err == nil && !nameText.MatchString(w.text) {
		l.fail(w, "%q; expected a limit name of a-z, 0-9, '-' and '.', beginning with a letter", w.text)
	}
	d.Name, d.MaxBuckets = w.text, 1_000_000
	l.must("capacity")
	d.Capacity, d.Rate = p.allowance(l, "rate")
	for l.more() {
		switch l.choose("policy", "backup", "buckets", "strict") {
		case "strict":
			d.Strict = true
		case "policy":
			d.Policy, _ = crdt.ParsePolicy(l.choose("quorum", "share", "open"))
		case "backup":
			d.Backup = new(crdt.Backup)
			d.Backup.Capacity, d.Backup.Rate = p.allowance(l, "")
		case "buckets":
			d.MaxBuckets = uint32(l.count("the maximum number of buckets per node", 16_000_000))
		}
	}
	return d
}

func (p *parser) isStrict(limit string) bool {
	return slices.ContainsFunc(p.s.Limits, func(d crdt.Definition) bool { return d.Name == limit && d.Strict })
}

// allowance reads a capacity and a rate, with a word between them.
func (p *parser) allowance(l *line, between string) (crdt.Milli, crdt.Rate) {
	capacity := crdt.Milli(l.count("the capacity in tokens", int64(crdt.MaxCapacity/crdt.Token))) * crdt.Token
	if between != "" {
		l.must(between)
	}
	w := l.next("the refill rate, such as 100/s or 1000/h")
	rate, err := crdt.ParseRate(w.text)
	if l.err == nil && err != nil {
		l.fail(w, "%v", err)
	}
	return capacity, rate
}

// load reads a flow. What is not said: one key, by all nodes in turn, at random times, from
// beginning to end.
func (p *parser) load(l *line) {
	w := l.next("the name of a limit")
	if l.err == nil && !slices.Contains(p.limitNames(), w.text) {
		l.fail(w, "unknown limit %q; define it in an earlier limit line", w.text)
	}
	if p.isStrict(w.text) { // a flow sends one request at a time, and each would wait for the coordinator
		l.fail(w, "load does not support strict limits; use a step such as: at 5s burst %s 60", w.text)
	}
	load := Load{Flow: sim.Flow{ID: judge.ID{Limit: w.text, Key: "k"}}, To: longest}
	f := &load.Flow
	f.PerSecond = l.rate("the request rate", maxRate)
	for l.more() {
		switch l.choose("evenly", "keys", "new", "cost", "in", "from") {
		case "evenly":
			f.Even = true
		case "keys":
			f.Keys = int(l.count("the number of keys", maxKeys))
		case "new":
			f.New = true
		case "cost":
			f.Cost = l.count("the cost of a request in tokens", int64(crdt.MaxCapacity/crdt.Token))
		case "in":
			load.Nodes = p.place(l, nil)
		case "from":
			load.From = l.duration("the start time")
			l.must("to")
			if load.To = l.duration("the end time"); l.err == nil && load.To <= load.From {
				l.fail(l.words[l.read-1], "the end is before the start; use a time after %v", load.From)
			}
		}
	}
	p.s.Loads = append(p.s.Loads, load)
}
