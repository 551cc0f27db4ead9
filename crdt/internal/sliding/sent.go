package sliding

import "time"

// sentTimes replaces cell.sent for packed cells. It has the three latest values, each for a run of
// consecutive cells, and the earliest run includes all cells before it. So a cell may seem to have
// been sent later than it was, but never earlier: a peer that is so far behind gets all of this
// node's takes.
type sentTimes [3]struct {
	upTo time.Duration // the start of the run's last cell
	at   time.Duration // 0 for unused runs, which come first
}

// add records the value of a cell that starts after all others.
func (t *sentTimes) add(start, sent time.Duration) {
	if sent == 0 {
		return
	}
	if sent != t[2].at {
		t[1].at = max(t[0].at, t[1].at)
		t[0], t[1] = t[1], t[2]
	}
	t[2].upTo, t[2].at = start, sent
}

// dropAfter forgets the cells that start after the given time.
func (t *sentTimes) dropAfter(start time.Duration) {
	if t[1].at != 0 && t[1].upTo >= start {
		*t = sentTimes{1: t[0], 2: t[1]}
	}
	t[2].upTo = min(t[2].upTo, start)
}

// of returns the value for a cell.
func (t *sentTimes) of(start time.Duration) time.Duration {
	for _, run := range t {
		if run.at != 0 && start <= run.upTo {
			return run.at
		}
	}
	return 0
}

// collect is MarkSent for the packed cells.
func (t *sentTimes) collect(at time.Duration) {
	for i := range t {
		if t[i].at == notSent {
			t[i].at = at
		}
	}
}

// firstSince reports whether a cell may have been sent at since or later, and returns a time before
// which no such cell starts.
func (t *sentTimes) firstSince(since time.Duration) (from time.Duration, found bool) {
	from = allCells
	for _, run := range t {
		if run.at >= since {
			return from, true
		}
		if run.at != 0 {
			from = run.upTo + 1
		}
	}
	return from, false
}
