package sliding

import (
	"cmp"
	"encoding/hex"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"
)

const minute = Window(time.Minute)

var a, b = Writer{1, 1}, Writer{2, 7}

// replicas returns logs that have taken, refunded, reset and merged at random. Their clocks differ,
// and so do their windows, as after an edit.
func replicas(random *rand.Rand) (logs [3]*Log) {
	for i := range logs {
		logs[i] = new(Log)
	}
	now := time.Duration(0)
	for range random.IntN(80) {
		now += time.Duration(random.Int64N(int64(2 * time.Second)))
		i := random.IntN(len(logs))
		l, by, at := logs[i], Writer{uint64(i + 1), 1}, now+time.Duration(i)*time.Second
		w := []Window{minute, minute, 3 * minute}[random.IntN(3)]
		switch random.IntN(8) {
		case 0:
			l.RefundNewest(by, random.Int64N(9))
		case 1:
			l.Refund(w, at, by, Take{at - time.Duration(random.Int64N(int64(time.Minute))), random.Int64N(9)})
		case 2:
			l.Reset()
		case 3, 4:
			l.Join(logs[random.IntN(len(logs))].Clone())
		default:
			l.Add(w, at, by, 1+random.Int64N(9))
		}
	}
	return logs
}

func joined(logs ...*Log) *Log {
	all := new(Log)
	for _, l := range logs {
		all.Join(l)
	}
	return all
}

// same compares all that is replicated.
func same(x, y *Log) bool {
	replicated := func(l *Log) *Log {
		l = l.unpackedCopy(allCells)
		for i := range l.cells {
			l.cells[i].sent = 0
		}
		return l
	}
	if x.IsEmpty() || y.IsEmpty() {
		return x.IsEmpty() == y.IsEmpty()
	}
	return reflect.DeepEqual(replicated(x), replicated(y))
}

func TestJoinIsCommutativeAssociativeAndIdempotent(t *testing.T) {
	for seed := range uint64(3000) {
		logs := replicas(rand.New(rand.NewPCG(seed, 0)))
		x, y, z := logs[0], logs[1], logs[2]
		for law, holds := range map[string]bool{
			"commutative": same(joined(x, y), joined(y, x)),
			"associative": same(joined(joined(x, y), z), joined(x, joined(y, z))),
			"idempotent":  same(joined(x, x), x),
		} {
			if !holds {
				t.Fatalf("seed %d: Join is not %s", seed, law)
			}
		}
		both := x.Clone()
		learned, lacks := both.Join(y)
		if learned == same(both, x) || lacks == same(both, y) {
			t.Fatalf("seed %d: learned %v and lacks %v are wrong", seed, learned, lacks)
		}
		if (both.Hash() == x.Hash()) != same(both, x) {
			t.Fatalf("seed %d: the hash does not tell the logs apart", seed)
		}
	}
}

func TestAWritersOwnTakesUpdateAPeer(t *testing.T) {
	var mine Log
	mine.Add(minute, 0, b, 4)
	peer := mine.Clone()
	mine.Add(minute, time.Second, a, 1)
	mine.Add(minute, 9*time.Second, a, 2)
	delta := mine.TakenBy(a.Run, 0)
	peer.Join(delta)
	if delta.Total() != 3 || !same(peer, &mine) {
		t.Errorf("the delta has %d, and the peer has %+v, want %+v", delta.Total(), peer, mine)
	}
}

// Gossip collects takes at random moments and loses some updates, while the time of day jumps in
// both directions.
func TestRecentCellsUpdateAPeerWhateverTheClockDoes(t *testing.T) {
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		var mine, peer Log
		now, unacknowledged := time.Hour, time.Duration(0)
		for round := time.Duration(1); round <= 30; round++ {
			for range random.IntN(4) {
				now += time.Duration(random.IntN(12)-4) * time.Second
				mine.Add(minute, now, a, 1)
			}
			mine.MarkSent(round)
			unacknowledged = cmp.Or(unacknowledged, round)
			update := mine.TakenBy(a.Run, unacknowledged)
			if random.IntN(3) > 0 {
				peer.Join(update)
				unacknowledged = 0
				if !same(&peer, &mine) || !mine.TakenBy(a.Run, round+1).IsEmpty() {
					t.Fatalf("seed %d, round %d: the peer has %+v, want %+v", seed, round, peer, mine)
				}
			}
		}
	}
}

func TestADuplicateRefundPaysForNoOtherCell(t *testing.T) {
	var x Log
	x.Add(minute, 0, a, 5)
	x.Add(minute, 10*time.Second, a, 3)
	y, first := x.Clone(), Take{0, 5}
	x.Refund(minute, 20*time.Second, a, first)
	y.Refund(minute, 20*time.Second, b, first)
	x.Join(y)
	twice := x.Total()
	x.Recharge(minute, 21*time.Second, a, first)
	if twice != 3 || x.Total() != 3 {
		t.Errorf("%d are used after both refunds, and %d after the correction, want 3", twice, x.Total())
	}
}

func TestARefundFindsItsTakeDespiteAnInexactTime(t *testing.T) {
	const second = time.Second
	for _, c := range []struct{ at, now, wantWait time.Duration }{
		{at: 10 * second, now: 40 * second, wantWait: 50 * second}, // the take at 10 s is refunded, and the one at 30 s remains
		{at: 10*second + second/2, now: 40 * second, wantWait: 50 * second},
		{at: 30*second - second/2, now: 40 * second, wantWait: 30 * second},
		{at: 30*second + second/2, now: 40 * second, wantWait: 30 * second},
		{at: 10*second + second/2, now: 70*second + second/4, wantWait: 20*second - second/4}, // the refunded take's cell has expired
	} {
		var l Log
		l.Add(minute, 10*second, a, 1)
		l.Add(minute, 30*second, a, 1)
		l.Expire(minute, c.now)
		l.Refund(minute, c.now, a, Take{c.at, 1})
		if got := l.Wait(minute, c.now, 0) - minute.margin(); got != c.wantWait || l.Total() != 1 {
			t.Errorf("%+v: %d stay for %v", c, l.Total(), got)
		}
	}
}

func TestARefundNeedsATakeAroundItsTime(t *testing.T) {
	var l Log
	l.Add(minute, 10*time.Second, a, 1)
	if got := l.Refund(minute, 11*time.Second, a, Take{7 * time.Second, 1}); got != 0 {
		t.Errorf("%d were refunded", got)
	}
}

func TestCellsFromAWrongClockDoNotLast(t *testing.T) {
	var l Log
	l.Add(minute, 0, a, 1)
	l.Add(minute, time.Hour, a, 5)
	used := l.Used(minute, time.Second)
	l.Expire(minute, time.Second)
	if used != 1 || l.Total() != 1 {
		t.Errorf("%d are used, and %d stay, want 1", used, l.Total())
	}
}

func TestUndoLeavesNoTrace(t *testing.T) {
	for _, later := range []time.Duration{time.Millisecond, 10 * time.Second} {
		var l Log
		l.Add(minute, time.Second, a, 1)
		before := l.Clone()
		l.Add(minute, time.Second+later, b, 2)
		l.Undo(b, 2, time.Second)
		if !same(&l, before) {
			t.Errorf("after %v: %+v, want %+v", later, l, before)
		}
	}
}

func TestEndlessTakesAndRefundsStayDecodable(t *testing.T) {
	var l Log
	for range 5000 {
		l.Add(minute, 0, a, 1e15)
		l.RefundNewest(a, 1e15)
	}
	if _, err := Decode(l.Append(nil)); err != nil || l.Total() != 0 {
		t.Errorf("%d are used: %v", l.Total(), err)
	}
}

func TestOnlyANewCellAllocates(t *testing.T) {
	var l Log
	l.Add(minute, 0, a, 1)
	if n := testing.AllocsPerRun(100, func() { l.Expire(minute, time.Second); l.Add(minute, time.Second, a, 1) }); n > 0 {
		t.Errorf("%v allocations", n)
	}
}

const golden = "0104" + "0101" + "0207" + // two writers
	"021a" + "00" + "00" + "00" + "00" + "01" + "000500" + // a cell at 0
	"c09bc4f406" + "c08c9245" + "00" + "00" + "02" + "000100" + "010302" // a cell at 1.855 s, with takes at 2 s

func goldenLog() *Log {
	var l Log
	l.Add(minute, 0, a, 5)
	l.Add(minute, 2*time.Second, b, 3)
	l.Add(minute, 2*time.Second, a, 1)
	l.RefundNewest(b, 2)
	return &l
}

func TestTheFormatIsStableAndCanBeExtended(t *testing.T) {
	encoded := goldenLog().Append(nil)
	if got := hex.EncodeToString(encoded); got != golden {
		t.Errorf("got  %s\nwant %s", got, golden)
	}
	if l, err := Decode(append(encoded, 9, 2, 0xff, 0xff)); err != nil || !same(l, goldenLog()) {
		t.Errorf("with a field of a later version: %+v, %v", l, err)
	}
	for n := range encoded {
		if _, err := Decode(encoded[:n]); err == nil {
			t.Errorf("the first %d bytes were accepted", n)
		}
	}
}

func TestLogsSurviveEncoding(t *testing.T) {
	for seed := range uint64(500) {
		logs := replicas(rand.New(rand.NewPCG(seed, 1)))
		l := joined(logs[:]...)
		if l.IsEmpty() {
			continue
		}
		if got, err := Decode(l.Append(nil)); err != nil || !same(got, l) {
			t.Fatalf("seed %d: %+v, %v, want %+v", seed, got, err, l)
		}
	}
}

func FuzzDecode(f *testing.F) {
	f.Add(goldenLog().Append(nil))
	f.Fuzz(func(t *testing.T, data []byte) {
		l, err := Decode(data)
		if err != nil {
			return
		}
		again, err := Decode(l.Append(nil))
		if err != nil || !same(again, l) || !same(joined(l, l), l) {
			t.Fatalf("%+v became %+v, %v", l, again, err)
		}
		l.Join(goldenLog())
		l.Refund(minute, time.Minute, a, Take{time.Second, 1})
		if used := l.Used(minute, time.Minute); used < 0 || l.Wait(minute, time.Minute, used) != 0 {
			t.Fatalf("%d are used of %+v", used, l)
		}
	})
}

func TestOmitRemovesOneTakeFromABackupOnly(t *testing.T) {
	const s = time.Second
	live := new(Log)
	live.Add(minute, 10*s, a, 5)
	live.Add(minute, 20*s, a, 3)
	live.Add(minute, 20*s, b, 4)
	for take, want := range map[Take]int64{{10 * s, 5}: 7, {10 * s, 9}: 7, {20 * s, 6}: 6, {9500 * time.Millisecond, 5}: 12} {
		backup := live.Clone()
		backup.Omit(take)
		decoded, err := Decode(backup.Append(nil))
		if err != nil || backup.Total() != want || decoded.Total() != want {
			t.Errorf("without %v: %d tokens, %d after decoding (%v), want %d", take, backup.Total(), decoded.Total(), err, want)
		}
		if !same(joined(live, backup), live) {
			t.Errorf("without %v: the backup changes a log that has the take", take)
		}
	}
}
