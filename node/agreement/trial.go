package agreement

import (
	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/mistake"
)

// quietReviews is how many reviews, which happen once per reviewEvery, a node with a file on trial
// waits for reachable peers to send their limits. The wait must end, because a new peer whose own
// file is on trial sends no limits.
const quietReviews = 3

// trial is the state of a node that has started with mistakes in its config file, that is, with
// invalid values that the parser ignores. Such a file must not replace working limits. A reload
// compares the file with the active limits, but a starting node has to find those first. Until it
// has, the file is on trial, and the node does not send it to any peer. At compatibility level 2,
// the mistake may be a removed plan.
type trial struct {
	file     *crdt.Set
	mistakes []mistake.Mistake

	working    *crdt.Set // the newest limits from the disk, a store or a peer; nil: none
	isRejected bool      // a mistake in the file would replace a value in t.working, so that set is applied instead
	usesStores bool      // the disk has no saved limits, so those in the stores are used
	stored     *crdt.Set // the newest limits in the stores; nil: none
	heardPeer  bool      // a peer has sent its limits
	reviews    int       // number of reviews since the node was synced and had heard from a peer

	awaitsCustomers bool // the file is rejected only because the node does not know yet which plans have customers
	caughtUpAlone   bool // the node caught up without a peer, so peers may know of more customers

	needsMajority bool  // Verdict ends the trial and its caller reports a rejection, as at compatibility level 2
	hasMajority   bool  // Verdict was told that the node has the customers of a majority
	reason        error // why the file is rejected; nil unless isRejected
}

// standIn holds the set that peers are sent instead of a file on trial.
type standIn struct {
	set *crdt.Set // nil if peers are sent no set
}

// Start puts the config file on trial (see the type trial) if it has mistakes. It must be called
// before gossip runs. The parameter saved holds the limits that were active when the node last
// stopped, and the parameter before holds the limits that those had replaced. Either may be nil.
func (a *Agreement) Start(mistakes []mistake.Mistake, saved, before *crdt.Set) {
	if len(mistakes) == 0 {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.trial = &trial{file: a.file, mistakes: mistakes, usesStores: saved == nil, needsMajority: mistake.NeedsMajority(mistakes)}
	a.updateStandIn()
	if saved == nil {
		return
	}
	if before == nil && saved.Same(a.file) && !a.trial.needsMajority {
		return // The node has only ever had this file, so comparing it with the saved limits proves nothing. Wait for a peer's limits.
	}
	a.compareFile(saved)
}

// Loading is called with each stored batch of buckets before a starting node loads it. If the disk
// has no saved limits, the limits in the batch take the place of those of the previous run.
func (a *Agreement) Loading(batch []byte) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.trial
	if t == nil || !t.usesStores || t.heardPeer {
		return
	}
	var reader crdt.Unpacker
	if reader.Open(batch) != nil || reader.Set == nil {
		return
	}
	if t.stored == nil || reader.Set.Newer(t.stored) {
		t.stored = reader.Set
		a.compareFile(reader.Set)
	}
}

// CaughtUp is called once, when a starting node has loaded its customers, and before it is ready.
// The function assigned returns the number of customers of each plan. Until this call, every plan
// is assumed to have some.
func (a *Agreement) CaughtUp(assigned func() map[string]int) {
	a.assigned.Store(&assigned)
	if a.standIn.Load() == nil {
		return // there is no trial, so do not wait for mu
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.trial
	if t == nil || t.needsMajority {
		return
	}
	t.caughtUpAlone = !t.heardPeer
	if t.awaitsCustomers {
		a.compareFile(t.working)
	}
}

// Verdict returns why the file on trial is rejected, or nil. If hasMajority is set, the node has
// the limits and customers of a majority, and the trial ends. Until then, every plan is assumed to
// have customers. If the trial has ended in another way, there is no error. Verdict is for use
// within this module.
func (a *Agreement) Verdict(hasMajority bool) (isPending bool, err error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	t := a.trial
	if t == nil {
		return false, nil
	}
	if hasMajority {
		t.hasMajority = true
		if t.working != nil {
			a.compareFile(t.working)
		}
		a.endTrial()
	}
	return !hasMajority, t.reason
}

// NoteSender is called for each batch from a peer, with the limits that the peer enforces. It does
// not block, and is for use within this module.
func (a *Agreement) NoteSender(active crdt.Edition) {
	switch order := active.Compare(a.InForce().Edition); {
	case order < 0:
		a.awaited.Store(true)
	case order > 0:
		a.ahead.Store(new(active))
	}
}

// askForLimits sends this node's limits if a peer enforces newer ones that it has not sent. That
// tells the peer that its file on trial is awaited.
func (a *Agreement) askForLimits() {
	if ahead := a.ahead.Swap(nil); ahead != nil && ahead.Compare(a.Newest().Edition) > 0 {
		a.changed.Store(true)
	}
}

// heardInTrial handles a set of limits from a peer while this node's config file is on trial (see
// the type trial). Caller holds mu.
func (a *Agreement) heardInTrial(set *crdt.Set) {
	t := a.trial
	if t == nil {
		return
	}
	t.heardPeer = true
	mayReuseVersion := t.needsMajority && set.Edition.Number == t.file.Edition.Number
	switch {
	case set.Newer(t.file) && !mayReuseVersion: // the peer's newer limits replace the file's, so its mistakes no longer matter
		a.endTrial()
	case t.working == nil || set.Newer(t.working):
		a.compareFile(set)
	}
}

// compareFile compares the config file on trial with working, the last limits that are known to
// work. If a mistake in the file would replace one of their values, it applies those limits.
// Otherwise the file's limits apply. Caller holds mu.
func (a *Agreement) compareFile(working *crdt.Set) {
	t := a.trial
	wasRejected := t.isRejected
	known := a.withCustomers(working)
	if t.needsMajority && !t.hasMajority {
		known.Assigned = nil
	}
	reason := mistake.Check(t.mistakes, known, t.file)
	t.working, t.isRejected = working, reason != nil && !isBuiltIn(working)
	unassigned := mistake.Working{Set: working, Assigned: func() map[string]int { return nil }}
	t.awaitsCustomers = t.isRejected && known.Assigned == nil && mistake.Check(t.mistakes, unassigned, t.file) == nil
	if !t.isRejected && working.Newer(t.file) {
		t.working = nil // The node may have been restarted with an older file on purpose, so do not send the newer saved limits to peers.
	}
	a.updateStandIn()

	var err error
	t.reason = nil
	switch {
	case t.isRejected:
		t.reason = reason
		if !t.awaitsCustomers && !t.needsMajority {
			a.Log.Error("config: the limits in the file are rejected; keeping the last working limits", "version", working.Edition.Version(), "err", reason)
		}
		a.stopWithholding()
		err = a.apply(working)
	case wasRejected:
		a.Log.Info("config: the file replaces no value of the newest limits; applying it", "version", t.file.Edition.Version())
		a.upgrade.withheld.Store(a.needs(t.file) > 0)
		err = a.apply(t.file)
	}
	if err != nil {
		a.Log.Error("config: cannot apply the limits", "err", err)
	}
}

// isBuiltIn reports whether a set is that of a node without a config file. Nobody chose its values,
// so any file may replace them.
func isBuiltIn(set *crdt.Set) bool {
	builtIn, err := crdt.NewSet(0, 0, config.Default().Limits)
	return err == nil && set.Edition == builtIn.Edition
}

// reloadedInTrial handles an accepted reload while the config file is on trial (see the type
// trial). If the new file has mistakes and was compared only with the file on trial, or if that
// still awaits its Verdict, the trial continues with the new file. Otherwise the trial ends. Caller
// holds mu.
func (a *Agreement) reloadedInTrial(file *crdt.Set, mistakes []mistake.Mistake) {
	t := a.trial
	if t == nil {
		return
	}
	switch {
	case !t.isRejected && t.needsMajority:
		t.file = file
	case t.isRejected || len(mistakes) == 0:
		a.endTrial()
	default:
		t.file, t.mistakes = file, mistakes
	}
}

// reviewTrial ends the trial of the config file (see the type trial) once the peers have had time
// to send their limits. elapsed is the number of reviewEvery intervals since the last call. A node
// without peers stays in its trial, because its cluster may still find it. Caller holds mu.
func (a *Agreement) reviewTrial(elapsed int) {
	t := a.trial
	if t == nil || t.awaitsCustomers || a.upgrade.withheld.Load() {
		return
	}
	if t.needsMajority {
		a.reviewWithoutMajority(elapsed)
		return
	}
	v := a.View()
	heard, silent := a.countPeers(v)
	if v.Phase != gossip.Synced || heard == 0 {
		return
	}
	t.reviews += elapsed
	if !t.isRejected && t.working != nil && mistake.Check(t.mistakes, a.withCustomers(t.working), t.file) != nil {
		a.compareFile(t.working) // a peer has sent a customer of a plan that the file removes
	}
	hasAnswer := t.heardPeer && !t.caughtUpAlone || t.reviews > quietReviews
	if hasAnswer && silent == 0 || t.reviews > maxReviews {
		a.endTrial()
	}
}

// reviewWithoutMajority ends a trial that has had no Verdict, if the file removes no known plan and
// a peer lacks it. That lets an operator change the limits during an outage. If no peer lacks the
// file, waiting for a majority costs nothing. Caller holds mu.
func (a *Agreement) reviewWithoutMajority(elapsed int) {
	t := a.trial
	if t.isRejected || !a.awaited.Load() || a.View().Phase != gossip.Synced {
		return
	}
	t.reviews += elapsed
	if t.reviews > quietReviews {
		a.endTrial()
	}
}

// countPeers returns how many other members this node has heard from since it started, with their
// versions, and how many it has not.
func (a *Agreement) countPeers(v *gossip.View) (heard, silent int) {
	for _, m := range v.Members {
		switch {
		case m.Node == v.Self:
		case m.HeardAt.IsZero(), a.isUnknown(m):
			silent++
		default:
			heard++
		}
	}
	return heard, silent
}

// updateStandIn makes ForPeer return the last working limits, if there are any, instead of the
// config file that is on trial. Caller holds mu.
func (a *Agreement) updateStandIn() {
	a.standIn.Store(&standIn{a.trial.working})
	a.changed.Store(true)
}

// endTrial ends the trial, so that peers are sent the active limits again. Caller holds mu.
func (a *Agreement) endTrial() {
	a.trial = nil
	a.standIn.Store(nil)
	a.changed.Store(true)
}
