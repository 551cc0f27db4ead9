package agreement

import (
	"errors"
	"fmt"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
)

// quietReviews is how many reviews, which happen once per reviewEvery, a node without a majority
// keeps its file on trial from a peer that lacks it.
const quietReviews = 3

// trial is the state of a node that has started with a config file that may destroy customer
// data, or reuse the cluster's version. Such a file must not replace working limits. A reload
// compares the file with the active limits, but a starting node has to find those first. Until it
// has, the file is on trial, and the node does not send it to any peer.
type trial struct {
	file     *crdt.Set
	name     string // of the file, for messages
	discard  []string
	isMember bool // the node's settings say that it belongs to a cluster

	working     *crdt.Set // the newest limits from the disk, a store or a peer; nil: none
	reason      error     // why the file is rejected, so that working is applied instead; nil: it is not
	isUntried   bool      // working is from an earlier trial, so peers do not get it; see discardState.Untried
	usesStores  bool      // the disk has no saved limits, so those in the stores are used
	stored      *crdt.Set // the newest limits in the stores; nil: none
	heardPeer   bool      // a peer has sent its limits
	hasMajority bool      // Verdict was told that the node has the customers of a majority
	reviews     int       // number of reviews since the node was synced and a peer lacked the file
}

func (t *trial) reusesVersion(working *crdt.Set) bool {
	return working.Edition.Number == t.file.Edition.Number && !t.file.Same(working)
}

// standIn holds the set that peers are sent instead of a file on trial.
type standIn struct {
	set *crdt.Set // nil if peers are sent no set
}

// Start puts the config file on trial (see the type trial) if it may replace working limits, and
// reports whether it has. It must be called before gossip runs. The parameter saved holds the limits
// that were active when the node last stopped, or nil.
func (a *Agreement) Start(f File, isMember bool, saved *crdt.Set) (isPending bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.isStarted.Store(true)
	if IsBuiltIn(a.file) {
		f.Name = "the built-in config, which applies without --config"
	}
	t := &trial{file: a.file, name: f.Name, discard: f.Discard, isMember: isMember, usesStores: saved == nil}
	t.isUntried = saved != nil && saved.Edition == a.discards.get().Untried
	// A newer file may lack a plan that was added while this node was down.
	isKnown := saved != nil && !t.isUntried && !t.file.Newer(saved) && !t.reusesVersion(saved)
	if isKnown && a.objections(t, saved) == nil {
		a.noteAccepted(t.file, t.discard)
		return false
	}
	a.trial = t
	if saved != nil {
		a.compareFile(saved)
	} else {
		a.discards.update(func(s *discardState) { s.Unproven = f.Discard })
		a.updateStandIn()
	}
	return true
}

// objections returns why the file of a trial must not replace the working limits, or nil. Under the
// same version, it would win or lose by its hash.
func (a *Agreement) objections(t *trial, working *crdt.Set) error {
	e := &edit{name: t.name, discard: t.discard, working: working, file: t.file, hasMajority: t.hasMajority, hasAsked: t.hasMajority}
	err := a.checkPlans(e)
	if err == nil {
		err = a.measure(e)
	}
	// A single node applies any version. A seed may learn only from its peers that it is none.
	if t.reusesVersion(working) && (t.isMember || len(a.View().Members) > 1) {
		version := t.file.Edition.Version()
		err = errors.Join(err, fmt.Errorf("%s: the cluster has different limits under the same version (%d); set version: %d", t.name, version, version+1))
	}
	return err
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

// Verdict returns why the file on trial is rejected, or nil. If hasMajority is set, the node has
// the limits and customers of a majority, and the trial ends. Until then, data is assumed to
// exist. If the trial has ended in another way, there is no error.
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
// not block.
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
	mayReuseVersion := set.Edition.Number == t.file.Edition.Number
	switch {
	case set.Newer(t.file) && !mayReuseVersion: // the peer's newer limits replace the file's, so it no longer matters
		a.endTrial()
	case t.working == nil || t.isUntried || set.Newer(t.working):
		t.isUntried = false
		a.compareFile(set)
	}
}

// compareFile compares the config file on trial with working, the last limits that are known to
// work. It applies those if the file must not replace them, and otherwise the file's. Caller holds mu.
func (a *Agreement) compareFile(working *crdt.Set) {
	t := a.trial
	wasRejected := t.reason != nil
	t.working, t.reason = working, nil
	if !IsBuiltIn(working) {
		t.reason = a.objections(t, working)
	}
	if t.reason == nil && working.Newer(t.file) {
		t.working = nil // The node may have been restarted with an older file on purpose, so do not send the newer saved limits to peers.
	}
	a.updateStandIn()

	var err error
	switch {
	case t.reason != nil:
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

// IsBuiltIn reports whether a set is that of a node without a config file. Nobody chose its values,
// so any file may replace them.
func IsBuiltIn(set *crdt.Set) bool {
	builtIn, err := crdt.NewSet(0, 0, config.Default().Limits)
	return err == nil && set.Edition == builtIn.Edition
}

// reloaded handles an accepted reload, after which active is in force. If the file on trial was
// rejected, the new one has been compared with the working limits, and the trial ends. Otherwise it
// continues with the new file. Caller holds mu.
func (a *Agreement) reloaded(f File, file, active *crdt.Set) {
	if t := a.trial; t != nil && t.reason == nil {
		t.file, t.discard = active, f.Discard
		a.updateStandIn()
		return
	}
	a.noteAccepted(file, f.Discard)
	if a.trial != nil {
		a.endTrial()
	}
}

// reviewTrial ends a trial that has had no Verdict, if the file destroys no known data and a peer
// lacks it. That lets an operator change the limits during an outage. If no peer lacks the file,
// waiting for a majority costs nothing. It is called once per reviewEvery. Caller holds mu.
func (a *Agreement) reviewTrial() {
	t := a.trial
	if t == nil || t.reason != nil || a.upgrade.withheld.Load() {
		return
	}
	if !a.awaited.Load() || a.View().Phase != gossip.Synced {
		return
	}
	t.reviews++
	if t.reviews > quietReviews {
		a.endTrial()
	}
}

// updateStandIn makes ForPeer return the last working limits, if there are any, instead of the
// config file that is on trial. Caller holds mu.
func (a *Agreement) updateStandIn() {
	t := a.trial
	sent := t.working
	if t.isUntried {
		sent = nil
	}
	a.standIn.Store(&standIn{sent})
	if t.reason == nil {
		a.discards.update(func(s *discardState) { s.Untried = t.file.Edition })
	}
	a.changed.Store(true)
}

// endTrial ends the trial, so that peers are sent the active limits again. Caller holds mu.
func (a *Agreement) endTrial() {
	if t := a.trial; t.reason == nil {
		a.noteAccepted(t.file, t.discard)
	}
	a.discards.update(func(s *discardState) { s.Untried = crdt.Edition{} })
	a.trial = nil
	a.standIn.Store(nil)
	a.changed.Store(true)
}
