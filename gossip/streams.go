package gossip

import (
	"bufio"
	"cmp"
	"errors"
	"net"
	"net/netip"
	"sync"

	"github.com/openclaw/edge/gossip/protocol"
)

// usage is how many streams there are, and how many bytes are held for them.
type usage [2]int

const (
	countStreams = iota
	countBytes
)

// Limits for the streams that others open. Anybody can open one, and memberlist allocates what a stream announces before it knows
// the sender.
var (
	maxPerAddress = usage{32, 16 << 20} // several nodes may share an address; two of the largest frames
	maxInAll      = usage{512, 64 << 20}
)

const (
	nodeBytes = 128     // that memberlist allocates for each announced node
	maxAnswer = 4 << 20 // bytes that come back on a stream of ours: all nodes that memberlist knows, and the roster
)

var (
	errTooMuch = errors.New("gossip: too much stream data in flight")

	// errEmptyStream replaces io.EOF, for which memberlist would report a stream of another cluster.
	errEmptyStream = errors.New("gossip: a stream ended before its first byte")
)

// streams are the open ones.
type streams struct {
	acceptRaw func(net.Conn) bool // see Gossip.AcceptStreams

	mu     sync.Mutex // guards the rest, and usage in each stream
	open   map[*stream]bool
	closed bool
}

// stream is a connection that memberlist reads in one goroutine.
type stream struct {
	net.Conn
	streams *streams
	from    netip.Addr // that opened it; zero: we did
	usage   usage      // of one that we did not open
	r       *bufio.Reader
	started bool
	read    int

	handedOver bool // it is a rawStream now, which memberlist must not close
}

// register takes in a connection that an address has opened, or that we have opened if there is none. It closes c if that is too much.
func (l *streams) register(c net.Conn, from netip.Addr) (net.Conn, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	s := &stream{Conn: c, streams: l, from: from, r: bufio.NewReader(c)}
	l.open[s] = true
	if l.closed || from.IsValid() && l.add(s, countStreams, 1) != nil {
		delete(l.open, s)
		return nil, errors.Join(errTooMuch, c.Close())
	}
	return s, nil
}

// sourceOf is the address that c comes from. An IPv6 host counts as its network, in which it has 2^64 addresses.
func sourceOf(c net.Conn) netip.Addr {
	a, err := netip.ParseAddrPort(c.RemoteAddr().String())
	if err != nil {
		return netip.IPv6Unspecified()
	}
	from := a.Addr().Unmap().WithZone("")
	if from.Is6() {
		from = netip.PrefixFrom(from, 64).Masked().Addr()
	}
	return from
}

// add counts more for s. When all streams together hold too much, one of the address that holds most is closed, so that a few strangers
// cannot keep members apart. The mutex is held.
func (l *streams) add(s *stream, what, more int) error {
	for {
		all, by := more, make(map[netip.Addr]int)
		for o := range l.open {
			all += o.usage[what]
			by[o.from] += o.usage[what]
		}
		if !l.open[s] || by[s.from]+more > maxPerAddress[what] {
			return errTooMuch
		}
		if all <= maxInAll[what] {
			s.usage[what] += more
			return nil
		}
		most := s
		for o := range l.open {
			if o.usage[what] > 0 && by[o.from] > by[most.from] {
				most = o
			}
		}
		if most.from == s.from {
			return errTooMuch
		}
		delete(l.open, most)
		_ = most.Conn.Close()
	}
}

func (l *streams) closeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closed = true
	for s := range l.open {
		_ = s.Conn.Close()
	}
}

func (s *stream) Close() error {
	if s.handedOver {
		return nil
	}
	return s.release()
}

func (s *stream) release() error {
	s.streams.mu.Lock()
	delete(s.streams.open, s)
	s.streams.mu.Unlock()
	return s.Conn.Close()
}

// hold makes s hold at least n bytes.
func (s *stream) hold(n int) error {
	if !s.from.IsValid() {
		if n > maxAnswer {
			return errTooMuch
		}
		return nil
	}
	s.streams.mu.Lock()
	defer s.streams.mu.Unlock()
	if n <= s.usage[countBytes] {
		return nil
	}
	return s.streams.add(s, countBytes, n-s.usage[countBytes])
}

// Read fails once s holds too much. memberlist logs the error, which is counted (logging.go), and closes s.
func (s *stream) Read(b []byte) (int, error) {
	if !s.started {
		s.started = true
		first, err := s.r.Peek(1)
		if err != nil {
			if s.from.IsValid() {
				return 0, errEmptyStream
			}
			return 0, err
		}
		if first[0] == streamRaw && s.from.IsValid() {
			s.handOver()
			return 0, errEmptyStream
		}
		n, err := announcedBytes(s.r)
		if err == nil {
			err = s.hold(n)
		}
		if err != nil {
			return 0, err
		}
	}
	n, err := s.r.Read(b)
	s.read += n
	if e := s.hold(s.read); e != nil {
		return 0, e
	}
	return n, err
}

// What memberlist's streams begin with, after the label. It writes them in this one way only.
const (
	streamPing     = 0
	streamAck      = 2
	streamPushPull = 6
	streamUser     = 8
	streamSealed   = 10
	streamError    = 13
	streamLabel    = 244
)

// announcedBytes reads ahead how many bytes memberlist will allocate at once. For an encrypted stream it believes no announcement.
func announcedBytes(r *bufio.Reader) (int, error) {
	p := peeker{r: r}
	kind := p.number(1)
	if kind == streamLabel {
		p.skip(p.number(1))
		kind = p.number(1)
	}
	n := 0
	switch kind {
	case streamPing, streamAck, streamSealed, streamError:
	case streamUser:
		p.expect("\x81\xaaUserMsgLen")
		n = p.msgpackInt()
	case streamPushPull:
		p.expect("\x83\xa4Join")
		p.skip(1)
		p.expect("\xa5Nodes")
		n = nodeBytes * p.msgpackInt()
		p.expect("\xacUserStateLen")
		n += p.msgpackInt()
	default:
		p.err = cmp.Or(p.err, protocol.ErrGarbage)
	}
	return n, p.err
}

// peeker looks at what r will read, but no further than necessary, as more may never arrive.
type peeker struct {
	r   *bufio.Reader
	at  int
	err error
}

func (p *peeker) skip(n int) []byte {
	if p.err != nil {
		return nil
	}
	b, err := p.r.Peek(p.at + n)
	if p.err = err; err != nil {
		return nil
	}
	p.at += n
	return b[p.at-n:]
}

// number reads an integer of so many bytes.
func (p *peeker) number(bytes int) (v int) {
	for _, b := range p.skip(bytes) {
		v = v<<8 | int(b)
	}
	return v
}

func (p *peeker) expect(text string) {
	if string(p.skip(len(text))) != text {
		p.err = cmp.Or(p.err, protocol.ErrGarbage)
	}
}

// msgpackInt reads an integer as memberlist's encoder writes it.
func (p *peeker) msgpackInt() int {
	n := p.number(1)
	switch {
	case n < 0x80:
	case n == 0xd1:
		n = p.number(2)
	case n == 0xd2:
		n = p.number(4)
	default:
		p.err = cmp.Or(p.err, protocol.ErrGarbage)
	}
	return n
}
