package store

// fate is what happens to a bucket that no active limit holds.
type fate uint8

const (
	drop   fate = iota // it is removed from memory and from the stores
	keep               // it stays set aside, for a later revert
	revive             // it is merged into the limit that claims it, and counts again

	// reviveAndKeep is revive on a starting node, which may not know all resets and plans yet. The
	// node serves from the bucket at once, and keeps a copy aside for FinishStart to decide again.
	reviveAndKeep
)

// circumstances is everything that the fate of a bucket depends on.
type circumstances struct {
	lapsed  bool // it can never count again; see Store.hasLapsed
	erased  bool // its customer was erased after its last use, or it is a lockout whose key was reset
	noRoom  bool // keeping it would exceed maxAside
	claimed bool // an active limit counts in the same series; see Store.claimant

	// The rest matters only for a claimed bucket on a starting node.
	starting  bool
	quota     bool
	lockout   bool
	noted     bool // a config edit has set the bucket aside; false if it was in use when the node stopped
	recent    bool // it was set aside at most asideFor ago, and its former limit would still have it
	sameClock bool // the limit that claims it uses the same refill clock as its former limit
}

// fateOf decides the fate of a bucket.
func fateOf(c circumstances) fate {
	switch {
	case c.lapsed || c.erased:
		return drop
	case !c.claimed && c.noRoom:
		return drop
	case !c.claimed:
		return keep
	case !c.starting:
		return revive
	}

	// A starting node keeps a bucket aside until it has caught up, if data that is yet to arrive
	// may make it wrong to revive it.
	switch {
	case c.lockout && (c.noted || !c.sameClock): // the key may have been reset meanwhile
		return keep
	case c.noted && !c.recent: // such old usage counts only if the key has a top-up, which may not have arrived yet
		return keep
	case c.noted && c.quota: // its usage does not depend on plans
		return revive
	}
	return reviveAndKeep
}
