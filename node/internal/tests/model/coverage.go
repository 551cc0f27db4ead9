package model

// Feature is a situation that the generated tests must reach often enough for their comparison of
// the model with real nodes to cover it.
type Feature string

// The features.
const (
	OverflowUsed       Feature = "an overflow bucket serves a key"
	OverrideEndsAbove  Feature = "an override ends with usage above the next capacity"
	OverrideEndsLocked Feature = "an override ends during a lockout"
	SweepAfterReset    Feature = "a reset bucket with an open reservation idles at max_buckets"
	EditDuringLockout  Feature = "the config is edited during a lockout"
	LockoutShortened   Feature = "a lockout outlasts its edited setting"
	WindowShortened    Feature = "a short window with usage is shortened"
	WindowEdited       Feature = "a quota with usage gets another window"
	WindowTakenOver    Feature = "a window takes over usage from another start"
	ShortWindowStopped Feature = "all nodes stop with usage in a short window"
	ChainSplit         Feature = "a take spends several quotas of a chain"
	ChainSettledOnward Feature = "a settlement exceeds the share of a later quota"
	ChainSettledLate   Feature = "a chain is settled after a reset or the end of a window"
	RefundedLate       Feature = "a take is refunded after the end of its window"
	ResetKeepsEstimate Feature = "a reset with a key clears usage next to an estimate"

	SlidingAllowed         Feature = "a take from a sliding window is allowed"
	SlidingDenied          Feature = "a sliding window is exhausted"
	SlidingDeniedInGroup   Feature = "a sliding window denies a request with several limits"
	SlidingDeniedInShadow  Feature = "a sliding window in shadow mode would deny"
	SlidingDeniedStrictly  Feature = "a strict sliding window denies"
	SlidingDeniedByAccount Feature = "a sliding window denies at the capacity of a plan or an override"
	SlidingLocked          Feature = "a sliding window denies during a lockout"
	SlidingDebt            Feature = "a charge puts a sliding window in debt"
	SlidingRefundedOlder   Feature = "a take is refunded from an older cell than the newest"
	SlidingRefundedLate    Feature = "a take is refunded after it has left its sliding window"
	SlidingCredited        Feature = "a sliding window with takes is credited"
	SlidingReset           Feature = "a sliding window with takes is reset"
	SlidingEdited          Feature = "an edit begins, ends or changes a sliding window with usage"
	SlidingStopped         Feature = "all nodes stop with takes in a sliding window"
	SlidingRestored        Feature = "a sliding window with takes is restored into an empty cluster"

	BanCountsAllowed      Feature = "a ban counts an allowed request"
	BanCountsDenial       Feature = "a ban counts a denial"
	BanCountsStatus       Feature = "a ban counts a reported status"
	BanCountsCharge       Feature = "a ban counts a charge by its name"
	BanCapsCharge         Feature = "a charge exceeds what a ban has left"
	BanByTokenBucket      Feature = "a ban with a refill rate denies"
	BanByQuota            Feature = "a ban with a fixed window denies"
	BanBySlidingWindow    Feature = "a ban with a sliding window denies"
	BanInShadow           Feature = "a ban in shadow mode would deny"
	BanByAccount          Feature = "a ban denies at the capacity of a plan or an override"
	BanDeniesReservation  Feature = "a ban denies a reservation"
	BanLocked             Feature = "a ban denies during a lockout"
	BanLocksBesideDenial  Feature = "a ban starts a lockout while another limit denies"
	BanIgnoresWhileEmpty  Feature = "a ban without a token does not count"
	BanIgnoresWhileLocked Feature = "a ban with a token does not count during a lockout"
	BanLacksAttribute     Feature = "a request lacks an attribute that a ban reads"
	BanSparesExempt       Feature = "a ban does not count an exempt address"
	BanSparesProxy        Feature = "a ban does not count a trusted proxy"
	BanSkippedByCharge    Feature = "a group's charge skips a ban with usage"
	BanSkippedByCredit    Feature = "a group's credit skips a ban with usage"
	BanSkippedByRefund    Feature = "a refund skips a ban with usage"
	BanReset              Feature = "a ban with usage is reset"
	BanAdded              Feature = "an edit adds count_when to a limit with usage"
	BanRemoved            Feature = "an edit removes count_when from a limit with usage"
)

// Tally counts the situations and limitations that one generated test has reached. Copies of a
// Model share it.
type Tally struct {
	Reached   map[Feature]int
	Tolerated map[Limitation]int
}

// NewTally returns an empty Tally.
func NewTally() Tally { return Tally{map[Feature]int{}, map[Limitation]int{}} }

func (m *Model) reach(f Feature, reached bool) {
	if reached {
		m.Tally.Reached[f]++
	}
}

// tallyEdit records, for test coverage, which situations (see Feature) a reload that is about to
// happen reaches.
func (m *Model) tallyEdit(cfg Config) {
	for _, b := range m.buckets {
		was := m.Config.Limit(b.Limit)
		l := cfg.Limit(b.Limit)
		locked := m.locks[b.BucketID].AtLeast.Sub(m.Now)
		m.reach(EditDuringLockout, locked > 0)
		if l == nil {
			continue
		}
		m.reach(BanAdded, b.Used > 0 && l.IsBan() && !was.IsBan())
		m.reach(BanRemoved, b.Used > 0 && !l.IsBan() && was.IsBan())
		m.reach(LockoutShortened, l.Lockout > 0 && l.longestLockout() < min(locked, was.longestLockout()))
		m.reach(WindowShortened, b.Used > 0 && was.Carries() && l.Carries() && l.Length() < was.Length())
		m.reach(WindowEdited, b.Used > 0 && !was.UsesRefillClock() && !l.UsesRefillClock() && l.Window != was.Window)
	}
}
