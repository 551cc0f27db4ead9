package sliding

import (
	"slices"
	"time"

	"github.com/openclaw/edge/crdt/wire/varint"
)

// plainLog is the reference for Log: the released implementation, which packs no cells.
type plainLog struct {
	cells []plainCell
	total int64
}

type plainCell struct {
	start   time.Duration
	first   time.Duration
	last    time.Duration
	cleared int64
	net     int64
	shares  []share

	sent time.Duration
}

func (c *plainCell) count() int64 { return max(0, c.net-c.cleared) }

func (c *plainCell) shareOf(w Writer) *share {
	i := 0
	for ; i < len(c.shares); i++ {
		if c.shares[i].writer == w {
			return &c.shares[i]
		}
		if c.shares[i].writer.compare(w) > 0 {
			break
		}
	}
	c.shares = slices.Insert(c.shares, i, share{writer: w})
	return &c.shares[i]
}

func (l *plainLog) raise(c *plainCell, s *share, taken, refunded int64) {
	l.total -= c.count()
	s.taken += taken
	s.refunded += refunded
	c.net += taken - refunded
	l.total += c.count()
}

func (l *plainLog) IsEmpty() bool { return l == nil || len(l.cells) == 0 }

func (l *plainLog) Total() int64 {
	if l == nil {
		return 0
	}
	return l.total
}

func (l *plainLog) Last() time.Duration {
	if l.IsEmpty() {
		return 0
	}
	return l.cells[len(l.cells)-1].last
}

func (l *plainLog) live(w Window, now time.Duration) (from, to int) {
	to = len(l.cells)
	for to > 0 && l.cells[to-1].start > now+time.Duration(w) {
		to--
	}
	for cutoff := now - w.lifetime(); from < to && l.cells[from].last <= cutoff; {
		from++
	}
	return from, to
}

func (l *plainLog) sumWithin(from, to int) int64 {
	sum := l.total
	for i := range from {
		sum -= l.cells[i].count()
	}
	for i := to; i < len(l.cells); i++ {
		sum -= l.cells[i].count()
	}
	return sum
}

func (l *plainLog) Used(w Window, now time.Duration) int64 {
	if l == nil {
		return 0
	}
	return l.sumWithin(l.live(w, now))
}

func (l *plainLog) Wait(w Window, now time.Duration, most int64) (wait time.Duration) {
	if l == nil {
		return 0
	}
	from, to := l.live(w, now)
	for i, used := from, l.sumWithin(from, to); used > most; i++ {
		used -= l.cells[i].count()
		wait = max(wait, l.cells[i].last+w.lifetime()-now)
	}
	return wait
}

func (l *plainLog) UntilEmpty(w Window, now time.Duration) time.Duration {
	if l == nil {
		return 0
	}
	from, to := l.live(w, now)
	for i := to - 1; i >= from; i-- {
		if l.cells[i].count() > 0 {
			return l.cells[i].last + w.lifetime() - now
		}
	}
	return 0
}

func (l *plainLog) Expire(w Window, now time.Duration) {
	if from, to := l.live(w, now); to-from < len(l.cells) {
		l.total = l.sumWithin(from, to)
		l.cells = slices.Delete(l.cells[:to], 0, from)
	}
}

func (l *plainLog) Add(w Window, now time.Duration, by Writer, n int64) {

	if l.IsEmpty() || now >= l.newest().start+w.step() {
		l.cells = append(l.cells, plainCell{start: now - now%w.step(), first: now, last: now})
	}
	c := l.newest()
	if c.net < c.cleared {
		c = l.splitStep(now)
	}
	s := c.shareOf(by)
	if s.taken > maxShare {
		c = l.splitStep(now)
		s = c.shareOf(by)
	}
	c.first, c.last = min(c.first, max(c.start, now)), max(c.last, now)
	c.sent = notSent
	l.raise(c, s, n, 0)
}

func (l *plainLog) splitStep(now time.Duration) *plainCell {
	start := max(now, l.newest().start+1)
	l.cells = append(l.cells, plainCell{start: start, first: start, last: start})
	return l.newest()
}

func (l *plainLog) newest() *plainCell { return &l.cells[len(l.cells)-1] }

func (l *plainLog) Undo(by Writer, n int64, before time.Duration) {
	c := l.newest()
	l.raise(c, c.shareOf(by), -n, 0)
	c.shares = slices.DeleteFunc(c.shares, func(s share) bool { return s.taken == 0 && s.refunded == 0 })
	c.last = min(c.last, max(c.first, before))
	if len(c.shares) == 0 {
		l.cells = slices.Delete(l.cells, len(l.cells)-1, len(l.cells))
	}
}

func (l *plainLog) Reset() bool {
	if l.Total() == 0 {
		return false
	}
	for i := range l.cells {
		l.cells[i].cleared += l.cells[i].count()
	}
	l.total = 0
	return true
}

func (l *plainLog) Join(o *plainLog) (learned, lacks bool) {
	if o.IsEmpty() {
		return false, !l.IsEmpty()
	}
	i := 0
	for j := range o.cells {
		theirs := &o.cells[j]
		for i < len(l.cells) && l.cells[i].start < theirs.start {
			i++
		}
		if i == len(l.cells) || l.cells[i].start > theirs.start {
			l.cells = slices.Insert(l.cells, i, plainCell{start: theirs.start, first: theirs.first, last: theirs.last})
			learned = true
		}
		mine := &l.cells[i]
		l.total -= mine.count()
		learned = mine.join(theirs) || learned
		l.total += mine.count()
		lacks = lacks || !mine.equal(theirs)
	}
	return learned, lacks || len(l.cells) > len(o.cells)
}

func (c *plainCell) join(o *plainCell) (changed bool) {
	changed = o.first < c.first || o.last > c.last || o.cleared > c.cleared
	c.first = min(c.first, o.first)
	c.last = max(c.last, o.last)
	c.cleared = max(c.cleared, o.cleared)
	for _, theirs := range o.shares {
		mine := c.shareOf(theirs.writer)
		taken, refunded := max(0, theirs.taken-mine.taken), max(0, theirs.refunded-mine.refunded)
		mine.taken += taken
		mine.refunded += refunded
		c.net += taken - refunded
		changed = changed || taken > 0 || refunded > 0
	}
	return changed
}

func (c *plainCell) equal(o *plainCell) bool {
	return c.first == o.first && c.last == o.last && c.cleared == o.cleared && slices.Equal(c.shares, o.shares)
}

func (l *plainLog) Clone() *plainLog {
	if l == nil {
		return nil
	}
	clone := &plainLog{slices.Clone(l.cells), l.total}
	for i := range clone.cells {
		clone.cells[i].shares = slices.Clone(clone.cells[i].shares)
	}
	return clone
}

func (l *plainLog) MarkSent(at time.Duration) {
	for i := range l.cells {
		if l.cells[i].sent == notSent {
			l.cells[i].sent = at
		}
	}
}

func (l *plainLog) TakenBy(run uint64, since time.Duration) *plainLog {
	own := new(plainLog)
	for i := range l.cells {
		c := &l.cells[i]
		if c.sent < since {
			continue
		}
		part := plainCell{start: c.start, first: c.first, last: c.last}
		for _, s := range c.shares {
			if s.writer.Run == run && s.taken > 0 {
				part.shares = append(part.shares, share{writer: s.writer, taken: s.taken})
				part.net += s.taken
			}
		}
		if len(part.shares) > 0 {
			own.cells = append(own.cells, part)
			own.total += part.net
		}
	}
	return own
}

func (l *plainLog) Hash() (sum uint64) {
	if l == nil {
		return 0
	}
	for i := range l.cells {
		c := &l.cells[i]
		sum += hash(int64(c.start), int64(c.first), int64(c.last), c.cleared)
		for _, s := range c.shares {
			sum += hash(int64(c.start), int64(s.writer.Run), int64(s.writer.Serial), s.taken, s.refunded)
		}
	}
	return sum
}

func (l *plainLog) RefundNewest(by Writer, n int64) (refunded int64) {
	for i := len(l.cells) - 1; i >= 0; i-- {
		refunded += l.refund(&l.cells[i], by, n-refunded)
	}
	return refunded
}

func (l *plainLog) Has(w Window, at time.Duration) bool {
	return l != nil && slices.ContainsFunc(l.cells, func(c plainCell) bool { return c.distance(at) <= w.margin() })
}

func (l *plainLog) Refund(w Window, now time.Duration, by Writer, t Take) (refunded int64) {
	candidates := l.cellsNear(w, now, t.At)
	for i := range candidates {
		refunded += l.refund(&candidates[i], by, t.Tokens-refunded)
	}
	return refunded
}

func (l *plainLog) Recharge(w Window, now time.Duration, by Writer, t Take) {
	l.recharge(l.cellsNear(w, now, t.At), by, t.Tokens)
}

func (l *plainLog) RechargeNewest(by Writer, n int64) { l.recharge(l.cells, by, n) }

func (l *plainLog) recharge(cells []plainCell, by Writer, n int64) {
	var newest *plainCell
	for i := range cells {
		c := &cells[i]
		if !slices.ContainsFunc(c.shares, func(s share) bool { return s.refunded > 0 }) {
			continue
		}
		newest = c
		if deficit := min(n, c.cleared-c.net); deficit > 0 {
			l.raise(c, c.shareOf(by), deficit, 0)
			n -= deficit
		}
	}
	if newest != nil && n > 0 {
		l.raise(newest, newest.shareOf(by), n, 0)
	}
}

func (l *plainLog) Omit(t Take) {
	if l.IsEmpty() {
		return
	}
	c := &l.cells[0]
	for i := range l.cells {
		if l.cells[i].distance(t.At) < c.distance(t.At) {
			c = &l.cells[i]
		}
	}
	if c.distance(t.At) > maxMargin {
		return
	}
	for i := range c.shares {
		n := min(t.Tokens, c.count(), c.shares[i].taken)
		l.raise(c, &c.shares[i], -n, 0)
		t.Tokens -= n
	}
	c.shares = slices.DeleteFunc(c.shares, func(s share) bool { return s.taken == 0 && s.refunded == 0 })
	l.cells = slices.DeleteFunc(l.cells, func(c plainCell) bool { return len(c.shares) == 0 })
}

func (l *plainLog) refund(c *plainCell, by Writer, n int64) int64 {
	n = min(n, c.count())
	if n > 0 {
		l.raise(c, c.shareOf(by), 0, n)
	}
	return n
}

func (l *plainLog) cellsNear(w Window, now, at time.Duration) []plainCell {
	bound := min(maxError, at-(now-time.Duration(w)))
	nearest := bound
	for i := range l.cells {
		nearest = min(nearest, l.cells[i].distance(at))
	}
	if nearest == bound {
		return nil
	}
	from, to := 0, len(l.cells)
	for l.cells[from].distance(at) > nearest+w.margin() {
		from++
	}
	for l.cells[to-1].distance(at) > nearest+w.margin() {
		to--
	}
	for to < len(l.cells) && l.cells[to].first-l.cells[to-1].last <= 2*w.margin() {
		to++
	}
	return l.cells[from:to]
}

func (c *plainCell) distance(at time.Duration) time.Duration { return max(0, c.first-at, at-c.last) }

func (l *plainLog) Append(b []byte) []byte {
	var writers []Writer
	for i := range l.cells {
		for _, s := range l.cells[i].shares {
			if at, known := slices.BinarySearchFunc(writers, s.writer, Writer.compare); !known {
				writers = slices.Insert(writers, at, s.writer)
			}
		}
	}
	value := make([]byte, 0, 512)
	for _, w := range writers {
		value = varint.Append(value, w.Run, uint64(w.Serial))
	}
	b = append(varint.Append(b, writersTag, uint64(len(value))), value...)

	value = value[:0]
	var previous time.Duration
	for _, c := range l.cells {
		value = varint.Append(value, uint64(c.start-previous), uint64(c.first-c.start), uint64(c.last-c.first))
		value = varint.Append(value, uint64(c.cleared), uint64(len(c.shares)))
		for _, s := range c.shares {
			index, _ := slices.BinarySearchFunc(writers, s.writer, Writer.compare)
			value = varint.Append(value, uint64(index), uint64(s.taken), uint64(s.refunded))
		}
		previous = c.start
	}
	return append(varint.Append(b, cellsTag, uint64(len(value))), value...)
}
