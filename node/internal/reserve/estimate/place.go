// Package estimate decides where the estimate of a reservation is, and what a refund or a charge
// for it changes. It has no clock, lock or I/O.
//
// A bucket does not tell estimates from other usage, so a refund to the wrong bucket would cancel
// that usage. Package reserve reads a [Scope], asks it for the estimate's [Place], and executes the
// steps of [Plan].
//
//	Since the take                                   Place     A refund goes to
//	nothing, or an edit that keeps the usage         Current   the key's bucket
//	a window of a day or longer has ended            Previous  the previous window
//	a window shorter than a minute has ended         Carried   the overshoot that the current window has inherited, if any
//	any other window has ended, or two long ones     Ended     nowhere (*)
//	the key was reset                                Cleared   nowhere (*)
//	an edit of the kind, window, clock or key form   SetAside  the bucket that is kept in case the edit is reverted
//
// (*) If an edit or a top-up has kept an inactive bucket that still has the estimate, that bucket
// gets the refund.
//
// A quota's reset with an idempotency key is a credit of its confirmed usage, so its estimates stay
// Current.
//
// A place is never stored, so after a revert an estimate is Current again. Usage above the estimate
// always counts in the key's current bucket.
package estimate

// Place is where an estimate is now.
type Place uint8

// The places; see the package comment.
const (
	Current Place = iota
	Previous
	Carried
	Ended
	Cleared
	SetAside
)

// Scope is what was read about one key of a limit.
type Scope struct {
	Current  Bucket
	Previous Bucket // zero if it is not kept or was not read; its estimates are then Ended

	Start, End int64 // of the current bucket's window, in Unix seconds; End is 0 unless the window is over

	IsQuota     bool // each window has a bucket of its own, unlike those shorter than a minute
	IsToppedUp  bool // the key has a top-up in this window
	IsKeyEdited bool // the limit now stores the key in another form, such as its hash
}

// Bucket is one bucket of a key.
type Bucket struct {
	Counter uint32 // the code of its window or refill clock; see package counter
	ResetAt int64  // in Unix milliseconds; 0: never
}

// Source is where and when an estimate was taken.
type Source struct {
	Counter uint32 // of the bucket that it was taken from; 0 if the record does not say, as in older releases
	Made    int64  // in Unix seconds; it selects the window
	TakenAt int64  // in Unix milliseconds; a reset at the same time counts as later

	// Unedited is the counter that today's definition of the quota gives for TakenAt. It tells
	// SetAside from Ended. 0: not read.
	Unedited uint32

	// The rest is what the history of edits says about TakenAt.
	IsSibling    bool // its window is not the current one, but began in the same minute, and so has the same counter
	IsMerged     bool // an edit has moved the usage of that sibling into the current window
	LeftCurrent  bool // without a Counter: the limit counted in another bucket than Scope.Current
	LeftPrevious bool // likewise, for Scope.Previous
}

// Locate returns the place of an estimate.
func (s *Scope) Locate(e Source) Place {
	switch {
	case s.IsKeyEdited:
		return SetAside
	case s.covers(&e):
		return s.Current.locate(&e, e.LeftCurrent, Current)
	case !s.IsQuota:
		return s.Current.locate(&e, e.LeftCurrent, Carried)
	}
	if p := s.Previous.locate(&e, e.LeftPrevious, Previous); s.Previous.Counter != 0 && p != SetAside {
		return p
	}
	if e.Counter != 0 && e.Unedited != 0 && e.Counter != e.Unedited {
		return SetAside
	}
	return Ended
}

// covers reports whether an estimate is from the time of the current window, or from a window whose
// usage that has taken over.
func (s *Scope) covers(e *Source) bool {
	if e.IsSibling {
		return e.IsMerged || s.IsToppedUp // a top-up names only the minute of its window, so it brings all siblings along
	}
	return e.Made >= s.Start && (s.End == 0 || e.Made < s.End)
}

// locate returns held if the estimate was taken from b, and is still there.
func (b Bucket) locate(e *Source, hasLeft bool, held Place) Place {
	if e.Counter != 0 {
		hasLeft = e.Counter != b.Counter
	}
	switch {
	case hasLeft:
		return SetAside
	case b.ResetAt >= e.TakenAt:
		return Cleared
	}
	return held
}
