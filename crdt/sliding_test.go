package crdt

import (
	"math/rand/v2"
	"testing"
	"time"
)

func slidingLimit(t *testing.T, capacity int64, length time.Duration) *Definition {
	rate, err := RateOf(uint64(capacity), length)
	if err != nil {
		t.Fatal(err)
	}
	return &Definition{Name: "s", Capacity: Milli(capacity) * Token, Sliding: length, Rate: rate}
}

// exactLog has every allowed take with its real time.
type exactLog []loggedTake

type loggedTake struct {
	at     time.Duration
	amount Milli
}

func (l exactLog) since(start time.Duration) (sum Milli) {
	for i := len(l) - 1; i >= 0 && l[i].at > start; i-- {
		sum += l[i].amount
	}
	return sum
}

// slidingPlayer takes from one bucket. Its refill clock only moves once per tick, and its time of
// day is exact.
type slidingPlayer struct {
	*testing.T
	d      *Definition
	bucket Bucket
	log    exactLog
	now    time.Duration
	seed   uint64
}

const slidingTick = 20 * time.Millisecond

func (p *slidingPlayer) reading(at time.Duration) Instant { return Instant(at - at%slidingTick) }

func (p *slidingPlayer) Precise() (time.Time, bool) { return time.Unix(0, int64(p.now)), true }

// fitsAfter reports whether a cost fits after a wait, by which both clocks have advanced.
func (p *slidingPlayer) fitsAfter(wait time.Duration, cost Milli) bool {
	r := p.reading(p.now) + Instant(wait)
	p.now += wait
	defer func() { p.now -= wait }()
	return p.bucket.LevelAt(p.d, r) >= cost
}

func (p *slidingPlayer) take(cost Milli, hasRefunds bool) {
	_, allowed := p.bucket.Take(p.d, p.reading(p.now), cost, SlotID{1, 1})
	if allowed {
		p.log = append(p.log, loggedTake{p.now, cost})
		if used := p.log.since(p.now - p.d.Sliding); used > p.d.Capacity {
			p.Fatalf("seed %d: %v tokens in the window that ends at %v", p.seed, used.Tokens(), p.now)
		}
		return
	}
	longest := p.d.Sliding * 33 / 32
	if hasRefunds { // a refund may be booked one cell (1/32 of the window) too early, so its tokens count that much longer
		longest = p.d.Sliding * 34 / 32
	}
	if p.log.since(p.now-longest)+cost <= p.d.Capacity {
		p.Fatalf("seed %d: %v tokens were denied at %v", p.seed, cost.Tokens(), p.now)
	}
	wait, empty := p.bucket.SlidingWaits(p.d, p.reading(p.now), cost)
	if !p.fitsAfter(empty, p.d.Capacity) || p.fitsAfter(empty-1, p.d.Capacity) {
		p.Fatalf("seed %d: the window is not empty %v after %v", p.seed, empty, p.now)
	}
	if !p.fitsAfter(wait, cost) || p.fitsAfter(wait-1, cost) {
		p.Fatalf("seed %d: the wait of %v at %v is not when the cost fits", p.seed, wait, p.now)
	}
}

func (p *slidingPlayer) refund(take *loggedTake) {
	age := p.now - take.at
	given := p.bucket.CreditTake(p.d, p.reading(p.now), PastTake{time.Unix(0, int64(take.at)), take.amount}, SlotID{1, 1})
	if age < p.d.Sliding && given != take.amount || age >= p.d.Sliding && given != 0 {
		p.Fatalf("seed %d: a refund of %v tokens after %v gave back %v", p.seed, take.amount.Tokens(), age, given.Tokens())
	}
	take.amount -= given
}

func TestASlidingWindowAgreesWithAnExactLog(t *testing.T) {
	for seed := range uint64(600) {
		random := rand.New(rand.NewPCG(seed, 0))
		capacity := []int64{1, 3, 10, 100}[random.IntN(4)]
		length := []time.Duration{time.Second, 3 * time.Second, time.Minute, 7 * day}[random.IntN(4)]
		p, hasRefunds := &slidingPlayer{T: t, d: slidingLimit(t, capacity, length), seed: seed}, seed%2 == 1
		p.d.TimeOfDay = p
		for range 1500 {
			longestGap := []time.Duration{1, length / 100, length / time.Duration(capacity), length}[random.IntN(61)/20]
			p.now += time.Duration(random.Int64N(int64(longestGap)))
			if hasRefunds && len(p.log) > 0 && random.IntN(8) == 0 {
				p.refund(&p.log[len(p.log)-1-random.IntN(min(len(p.log), 2*int(capacity)))])
			} else {
				p.take(Milli(1+random.Int64N(1+capacity/4))*Token, hasRefunds)
			}
		}
	}
}

func TestCellsSurviveCompactionAndEncoding(t *testing.T) {
	d, half := slidingLimit(t, 10, time.Minute), Instant(50*time.Second)
	var old Bucket
	old.Take(d, 0, 4*Token, SlotID{1, 1})
	compacted := old.Clone()
	compacted.Regenerate(d, half)
	old.Take(d, half, Token, SlotID{1, 1}) // compaction drops this slot, but the take stays in the log

	var p Packer
	p.Add(d, "k", &old, half, 1000)
	var u Unpacker
	if err := u.Open(p.Take(nil)); err != nil {
		t.Fatal(err)
	}
	e, err := u.Next()
	if err != nil {
		t.Fatal(err)
	}
	e.Bucket.Join(&compacted)
	if got := e.Bucket.UsedAt(d, half); got != 5*Token {
		t.Errorf("%v are used, want 5", got.Tokens())
	}
}

func TestASingleSlotBringsItsCells(t *testing.T) {
	d := slidingLimit(t, 10, time.Minute)
	var mine, peer Bucket
	mine.Take(d, 0, 4*Token, SlotID{1, 1})
	taken, _ := mine.Taken()
	taken.Opened = true
	var p Packer
	p.AddTaken(d, "k", &taken, 0, 1000)
	var u Unpacker
	if err := u.Open(p.Take(nil)); err != nil {
		t.Fatal(err)
	}
	e, err := u.Next()
	if err != nil {
		t.Fatal(err)
	}
	peer.JoinTaken(e.Taken)
	if got := peer.LevelAt(d, Instant(59*time.Second)); got != 6*Token {
		t.Errorf("the peer has %v left, want 6", got.Tokens())
	}
}
