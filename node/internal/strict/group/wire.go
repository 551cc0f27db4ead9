package group

import (
	"cmp"
	"math"

	"github.com/cespare/xxhash/v2"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/strict/codec"
	"github.com/openclaw/edge/node/internal/strict/founding"
	"github.com/openclaw/edge/node/internal/strict/stream"
)

// The formats are listed below. Numbers are varints, and strings and lists are prefixed with their
// length. Later versions may append fields to message, status and saved. A status omits empty lists
// at its end.
//
//	message  from, serial, knows, clock, flags, status or nothing
//	status   saved, last term, last index, [[voter …] …], term, flags, way, log ID, term of the route, leader, [writer, fault …], [awaited: name …], [former: name …]
//	saved    voter, log, [seal: log …], [met: log …], flags
//	log      ballot, [origin …], [voter …], base, flags
//	ballot   number, writer
//	voter    name, Raft ID

// message is the request and the response of peerapi.MethodLogStatus.
type message struct {
	from    uint64       // the sender's writer ID
	serial  uint64       // the serial number of the sender's status
	knows   uint64       // the serial of the receiver's status that the sender has
	clock   crdt.Instant // the refill clock of strict limits
	watches bool         // the sender wants to be notified when the receiver's status changes
	status  []byte       // the sender's encoded status; empty if the receiver already has it
}

func (m *message) encode() []byte {
	return codec.Writer{}.Uint(m.from, m.serial, m.knows).Int(int64(m.clock)).Flags(&m.watches).Bytes(m.status)
}

func decodeMessage(b []byte) (message, error) {
	r := codec.NewReader(b)
	m := message{from: r.Uint(), serial: r.Uint(), knows: r.Uint(), clock: crdt.Instant(r.Int())}
	r.Flags(&m.watches)
	m.status = r.Bytes()
	return m, r.Err()
}

type status struct {
	founding.Status
	route   Route // route.To is not sent to peers
	overdue bool  // the node to which the route leads has not responded in time
	slow    bool  // the node's disk is slow
	broken  []brokenStream
}

// disk returns the value for Health.Disk.
func (s *status) disk() string {
	switch {
	case s.Failing:
		return "failing"
	case s.slow:
		return "slow"
	}
	return ""
}

func (s *status) flags() []*bool {
	return []*bool{&s.Led, &s.Fit, &s.Founding, &s.Attends, &s.Leaving, &s.Failing, &s.overdue, &s.slow}
}

func (s *status) encode() []byte {
	w := make(codec.Writer, 0, 256).Bytes(encodeSaved(&s.Saved)).Uint(s.Last.Term, s.Last.Index)
	w = appendList(w, s.Configs, appendVoters).Uint(s.Term).Flags(s.flags()...)
	w = w.Uint(uint64(s.route.Way), s.route.Term.Log, s.route.Term.Number, s.route.Leader)
	if len(s.broken)+len(s.Awaited)+len(s.Former) == 0 {
		return w
	}
	w = appendList(w, s.broken, func(w codec.Writer, b brokenStream) codec.Writer { return w.Uint(b.to, uint64(b.fault)) })
	if len(s.Awaited)+len(s.Former) == 0 {
		return w
	}
	w = appendList(w, s.Awaited, codec.Writer.String)
	if len(s.Former) == 0 {
		return w
	}
	return appendList(w, s.Former, codec.Writer.String)
}

func decodeStatus(b []byte) (*status, error) {
	r, s := codec.NewReader(b), new(status)
	saved, err := decodeSaved(r.Bytes())
	s.Saved = saved
	s.Last = founding.Position{Term: r.Uint(), Index: r.Uint()}
	s.Configs = readList(r, readVoters)
	s.Term = r.UpTo(math.MaxInt64)
	r.Flags(s.flags()...)
	s.route = Route{Way: Way(r.UpTo(uint64(retiredWay))), Term: Term{Log: r.Uint(), Number: r.Uint()}, Leader: r.Uint()}
	if s.route.Way == retiredWay {
		s.route = Route{Way: Wait}
	}
	if r.Len() > 0 {
		s.broken = readList(r, func(r *codec.Reader) brokenStream {
			return brokenStream{to: r.Uint(), fault: stream.Fault(r.UpTo(math.MaxUint8))}
		})
	}
	if r.Len() > 0 {
		s.Awaited = readList(r, readName)
	}
	if r.Len() > 0 {
		s.Former = readList(r, readName)
	}
	return s, cmp.Or(err, r.Err())
}

func readName(r *codec.Reader) string { return string(r.Bytes()) }

func encodeSaved(s *founding.Saved) []byte {
	w := appendVoter(make(codec.Writer, 0, 128), s.Self)
	w = appendLog(w, s.Log)
	w = appendList(w, s.Seals, appendLog)
	return appendList(w, s.Met, appendLog).Flags(&s.Retired, &s.Left)
}

func decodeSaved(b []byte) (founding.Saved, error) {
	r := codec.NewReader(b)
	s := founding.Saved{Self: readVoter(r), Log: readLog(r), Seals: readList(r, readLog), Met: readList(r, readLog)}
	r.Flags(&s.Retired, &s.Left)
	return s, r.Err()
}

// logID returns the ID by which replicas know a log, or 0 for none.
func logID(l founding.Log) uint64 {
	if !l.Exists() {
		return 0
	}
	return max(1, xxhash.Sum64(appendBallot(nil, l.Ballot)))
}

func appendLog(w codec.Writer, l founding.Log) codec.Writer {
	w = appendBallot(w, l.Ballot).Uint(uint64(len(l.Origins))).Uint(l.Origins...)
	return appendVoters(w, l.Voters).Uint(l.Base).Flags(&l.Used)
}

func readLog(r *codec.Reader) founding.Log {
	l := founding.Log{Ballot: readBallot(r), Origins: readList(r, (*codec.Reader).Uint), Voters: readVoters(r), Base: r.UpTo(math.MaxInt64)}
	r.Flags(&l.Used)
	if len(l.Origins) > founding.MaxOrigins || l.Exists() && len(l.Origins) == 0 {
		r.Fail()
	}
	return l
}

func appendBallot(w codec.Writer, b founding.Ballot) codec.Writer { return w.Uint(b.Number, b.Writer) }

func readBallot(r *codec.Reader) founding.Ballot {
	return founding.Ballot{Number: r.UpTo(math.MaxInt64), Writer: r.Uint()}
}

func appendVoters(w codec.Writer, voters []founding.Voter) codec.Writer {
	return appendList(w, voters, appendVoter)
}

func readVoters(r *codec.Reader) []founding.Voter { return readList(r, readVoter) }

func appendVoter(w codec.Writer, v founding.Voter) codec.Writer { return w.String(v.Name).Uint(v.ID) }

func readVoter(r *codec.Reader) founding.Voter {
	return founding.Voter{Name: string(r.Bytes()), ID: r.Uint()}
}

func appendList[T any](w codec.Writer, items []T, appendItem func(codec.Writer, T) codec.Writer) codec.Writer {
	w = w.Uint(uint64(len(items)))
	for _, item := range items {
		w = appendItem(w, item)
	}
	return w
}

func readList[T any](r *codec.Reader, readItem func(*codec.Reader) T) (items []T) {
	for n := r.Count(); n > 0 && r.Err() == nil; n-- {
		items = append(items, readItem(r))
	}
	return items
}
