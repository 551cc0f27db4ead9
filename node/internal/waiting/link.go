package waiting

import (
	"bytes"
	"context"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/decision"
)

// kind is the type of a message. The numbers are part of the wire format.
type kind uint8

const (
	// From the caller's node to the owner.
	kindJoin       kind = iota + 1
	kindRenew           // the callers with IDs are still waiting
	kindMoved           // the caller waits at another owner, but still accepts a grant
	kindDelivered       // the caller has received this owner's grant
	kindSuperseded      // the caller has received another owner's grant
	kindAbandoned       // the caller has left without a grant

	// From the owner.
	kindAnswer
	kindBusy    // the deadline has passed, but the request is being executed
	kindMissing // the owner does not have the caller

	// A message of the following kinds is the only one in its call, and gets a response.
	kindPause  // to all members; the response is the time left, or 0 if the member has too many pauses
	kindPauses // from a starting node; the response has the time left of each pause
	kindReport // to the owner, to lower the bucket to the Remaining tokens that a caller has reported; the response is the number of tokens removed
	kindRelay  // to a peer that reaches the node To; the response is that node's response to Body
)

// message is encoded as a msgpack map, so later versions can add fields. Messages may be lost,
// duplicated or reordered.
type message struct {
	Kind    kind          `msgpack:"k"`
	ID      uint64        `msgpack:"i,omitempty"` // identifies the caller on its node
	Serial  uint64        `msgpack:"s,omitempty"` // orders one caller's messages; a grant echoes the latest serial
	IDs     []uint64      `msgpack:"l,omitempty"`
	Request *request      `msgpack:"r,omitempty"`
	Arrived time.Duration `msgpack:"a,omitempty"` // the caller's arrival time, on the clock of envelope.Clock
	Until   time.Duration `msgpack:"u,omitempty"` // the deadline, on the same clock
	Last    bool          `msgpack:"z,omitempty"` // the deadline has passed, so the owner must answer now
	Moved   bool          `msgpack:"m,omitempty"` // the caller was previously queued at another owner
	Pause   time.Duration `msgpack:"p,omitempty"`

	Remaining int64  `msgpack:"n,omitempty"`
	To        uint64 `msgpack:"t,omitempty"` // the writer ID of the destination of a kindRelay
	Body      []byte `msgpack:"b,omitempty"`

	Outcome *decision.Outcome `msgpack:"o,omitempty"`
	Refusal *api.Refusal      `msgpack:"e,omitempty"`
	Ending  ending            `msgpack:"w,omitempty"`
	Due     time.Duration     `msgpack:"d,omitempty"` // when a grant is to be used, on the clock of the caller's node
}

// envelope is the header of a call. The messages follow it.
type envelope struct {
	From  uint64        `msgpack:"f"` // the sender's writer ID
	Clock time.Duration `msgpack:"c"` // the time since the sender started
}

const (
	maxCalls  = 64   // the maximum number of concurrent calls to one member
	batchSize = 1050 // the maximum size of a call in bytes, so that it fits into one packet even if it is relayed
)

// link holds the outgoing messages for another member. It exists only while messages are pending or
// calls are in progress.
type link struct {
	writer  uint64
	pending []pending
	calls   int
}

type pending struct {
	encoded []byte
	at      time.Time
}

func encode(v any) []byte {
	var b bytes.Buffer
	e := msgpack.NewEncoder(&b)
	e.UseCompactInts(true)
	if err := e.Encode(v); err != nil {
		panic(err) // only this package's types are encoded, which cannot fail
	}
	return b.Bytes()
}

// send queues a message, which is delivered when unlock is called. Caller holds mu.
func (s *Service) send(to uint64, m message) {
	if to == s.cfg.Writer {
		s.local = append(s.local, m)
		return
	}
	if s.links[to] == nil {
		s.links[to] = &link{writer: to}
	}
	s.links[to].pending = append(s.links[to].pending, pending{encode(&m), time.Now()})
}

func (s *Service) member(writer uint64) (gossip.Member, bool) {
	for _, m := range s.cfg.View().Members {
		if m.Writer == writer {
			return m, true
		}
	}
	return gossip.Member{}, false
}

func (s *Service) envelope() []byte {
	return encode(&envelope{From: s.cfg.Writer, Clock: time.Since(s.started)})
}

// requestOf encodes a call that contains only m.
func (s *Service) requestOf(m *message) []byte { return append(s.envelope(), encode(m)...) }

// flush starts calls with the pending messages of a link. It drops those that have waited for
// forgetAfter. Caller holds mu.
func (s *Service) flush(l *link) {
	to, isMember := s.member(l.writer)
	for len(l.pending) > 0 && (!isMember || time.Since(l.pending[0].at) > forgetAfter) {
		l.pending = l.pending[1:]
	}
	for ; len(l.pending) > 0 && l.calls < maxCalls; l.calls++ {
		batch := s.envelope()
		for first := true; len(l.pending) > 0 && (first || len(batch)+len(l.pending[0].encoded) <= batchSize); first = false {
			batch, l.pending = append(batch, l.pending[0].encoded...), l.pending[1:]
		}
		s.spawn(func() {
			ctx, cancel := context.WithTimeout(s.calls, forgetAfter)
			defer cancel()
			response, _ := s.call(ctx, to, batch) // the next renewal repairs a loss
			s.mu.Lock()
			defer s.unlock()
			l.calls--
			if string(response) == stillLoading {
				s.skipWhileLoading(to)
			}
		})
	}
	if l.calls == 0 {
		delete(s.links, l.writer)
	}
}

// Receive handles a call from another member. It never waits for a turn.
func (s *Service) Receive(call []byte) ([]byte, error) {
	from, messages, err := decodeCall(call)
	if err != nil || len(messages) == 0 {
		return nil, err
	}
	switch m := &messages[0]; {
	case m.Kind == kindRelay:
		return s.relay(m)
	case m.Kind == kindPauses:
		return encode(s.allPauses()), nil
	case m.Kind == kindPause && m.Request != nil:
		return encode(s.pause(m.Request.Queue, m.Pause)), nil
	case m.Kind == kindReport && m.Request != nil:
		return s.onReport(m), nil
	}
	s.mu.Lock()
	defer s.unlock()
	for i := 0; i < len(messages) && !s.closed; i++ {
		s.handle(&from, &messages[i])
	}
	if s.givesUpQueues() {
		return []byte(stillLoading), nil
	}
	return nil, nil
}

func decodeCall(call []byte) (from envelope, messages []message, err error) {
	rest := bytes.NewReader(call)
	d := msgpack.NewDecoder(rest)
	err = d.Decode(&from)
	for err == nil && rest.Len() > 0 {
		var m message
		err = d.Decode(&m)
		messages = append(messages, m)
	}
	return from, messages, err
}

func (s *Service) handle(from *envelope, m *message) {
	switch m.Kind {
	case kindJoin:
		s.onJoin(from, m)
	case kindRenew:
		s.onRenew(from.From, m.IDs)
	case kindMoved, kindDelivered, kindSuperseded, kindAbandoned:
		s.onLeave(from.From, m)
	case kindAnswer, kindBusy, kindMissing:
		s.onReply(from.From, m)
	}
}
