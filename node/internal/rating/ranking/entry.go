package ranking

import (
	"cmp"
	"math"
	"strings"
)

// Entry is a subject with its totals. Once it is in an Index, only Index.Set may change it.
type Entry struct {
	Subject  string
	Up, Down int64
	Wilson   float64 // see WilsonLower

	wilsonDown float64 // the same bound for the share of down votes
}

func (e *Entry) setTotals(up, down int64) {
	e.Up, e.Down = up, down
	e.Wilson = WilsonLower(up, down)
	e.wilsonDown = WilsonLower(down, up)
}

func (e *Entry) hasVotes() bool { return e.Up+e.Down > 0 }

// bestFirst is the order of a ranking, which is the same on every node: by the Wilson bound, then
// by score, then by name.
func bestFirst(a, b *Entry) int {
	if a.Wilson != b.Wilson {
		return cmp.Compare(b.Wilson, a.Wilson)
	}
	if a.Up-a.Down != b.Up-b.Down {
		return cmp.Compare(b.Up-b.Down, a.Up-a.Down)
	}
	return strings.Compare(a.Subject, b.Subject)
}

// dislikedFirst is bestFirst with up and down votes swapped.
func dislikedFirst(a, b *Entry) int {
	if a.wilsonDown != b.wilsonDown {
		return cmp.Compare(b.wilsonDown, a.wilsonDown)
	}
	if a.Down-a.Up != b.Down-b.Up {
		return cmp.Compare(b.Down-b.Up, a.Down-a.Up)
	}
	return strings.Compare(a.Subject, b.Subject)
}

// wilsonZ is the quantile of the normal distribution that leaves 2.5 % on either side.
const wilsonZ = 1.959963984540054

// wilsonSteps is the resolution of a bound.
const wilsonSteps = 1e9

// WilsonLower is the lower bound of the 95 % Wilson score interval for the part of up in all
// votes: what the part may well be if the votes are a sample of those to come. Few votes count
// for less than many: 1 of 1 is 0.21, 90 of 100 is 0.83. It is 0 without a vote.
//
// E. B. Wilson, "Probable inference, the law of succession, and statistical inference", Journal
// of the American Statistical Association 22 (1927), 209-212: with p = up/n,
// (p + z²/2n − z·√(p(1−p)/n + z²/4n²)) / (1 + z²/n).
func WilsonLower(up, down int64) float64 {
	n := float64(up + down)
	if n == 0 {
		return 0
	}
	p, z2 := float64(up)/n, wilsonZ*wilsonZ
	low := (p + z2/(2*n) - wilsonZ*math.Sqrt(p*(1-p)/n+z2/(4*n*n))) / (1 + z2/n)
	return max(0, math.Round(low*wilsonSteps)/wilsonSteps) // machines differ in the last bits, and rankings must not
}
