package agreement

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// A set may need a gossip version (crdt.Set.NeedsVersion). An older node that receives it either
// cannot read it and stops being ready, or does not enforce the limits with settings that it does
// not know. So:
//
//   - A set is never sent to a node that is too old for it.
//   - A reload that would raise the version that the cluster's limits need is rejected until all
//     members are known to have it.
//   - A node that starts with a file that needs a version withholds it from all peers until it
//     knows the members. If some are older, it applies the cluster's limits instead, and its file
//     once they are upgraded or gone.

const (
	reviewEvery = time.Second
	// maxReviews is how many reviewEvery intervals a starting node waits for silent members to
	// announce their version. A member that is down must not keep a restarted cluster from agreeing
	// on its limits.
	maxReviews = 10
)

// upgrade is the state needed to enforce the version rules described above.
type upgrade struct {
	withheld atomic.Bool  // the node started with a file that needs a version, and the cluster is not known to have it
	inUse    atomic.Int64 // highest gossip version that a peer's set has needed while the file is withheld
	cluster  *crdt.Set    // newest set that peers have sent while the file is withheld
	reviews  int          // number of reviews since the first sync
	reported string       // names of the older members in the last warning
}

// needs returns the gossip version that a set needs, or 0.
func (a *Agreement) needs(set *crdt.Set) int {
	if a.needsVersion != nil {
		return a.needsVersion(set)
	}
	return set.NeedsVersion()
}

// ForPeer returns the set to send to a peer of a gossip version, or nil if there is none.
func (a *Agreement) ForPeer(version int) *crdt.Set {
	// Load the stand-in before the active set. A trial that ends changes the active set first and
	// clears the stand-in afterwards, so the opposite order could send a file that was still on trial.
	instead := a.standIn.Load()
	set := a.Newest()
	if instead != nil {
		set = instead.set
	}
	if set == nil {
		return nil
	}
	if needs := a.needs(set); version < needs || a.upgrade.withheld.Load() && needs > a.versionInUse() {
		return nil
	}
	return set
}

// versionInUse returns the version that the cluster's limits are known to need already.
func (a *Agreement) versionInUse() int {
	if a.upgrade.withheld.Load() {
		return int(a.upgrade.inUse.Load())
	}
	return a.needs(a.InForce())
}

// withheldVersion returns the gossip version that a starting node waits for. It considers both the
// file and the active limits, which differ after a rejected reload. Caller holds mu.
func (a *Agreement) withheldVersion() int {
	return max(a.needs(a.file), a.needs(a.InForce()))
}

// unfit returns the members that are older than a version, and those whose version is unknown.
func (a *Agreement) unfit(v *gossip.View, needs int) (older, silent []string) {
	for _, m := range v.Members {
		switch {
		case peerapi.Supports(m, needs) || m.Node == v.Self:
		case m.Version == 0 || a.isUnknown(m):
			silent = append(silent, m.Node)
		default:
			older = append(older, m.Node)
		}
	}
	return older, silent
}

// isUnknown reports whether the current run of a member has yet to announce its version.
func (a *Agreement) isUnknown(m gossip.Member) bool {
	return a.VersionKnown != nil && !a.VersionKnown(m)
}

// awaitVersions waits up to two seconds for the members' versions to become known, if limits would
// raise the version in use. Otherwise a reload could be rejected just because a node was joining,
// and reloads are not retried.
func (a *Agreement) awaitVersions(limits []crdt.Definition) {
	const step, most = 20 * time.Millisecond, 2 * time.Second
	unknown := func(needs int) bool {
		return a.VersionKnown != nil && slices.ContainsFunc(a.View().Members, func(m gossip.Member) bool {
			return !peerapi.Supports(m, needs) && a.isUnknown(m)
		})
	}
	if !unknown(gossip.Version) {
		return
	}
	file, err := crdt.NewSet(0, 0, limits)
	if err != nil || a.needs(file) <= a.versionInUse() {
		return
	}
	for waited := time.Duration(0); waited < most && unknown(a.needs(file)); waited += step {
		time.Sleep(step)
	}
}

// checkMembers rejects a file that needs a higher gossip version than the one in use, unless all
// members are known to support it. Caller holds mu.
func (a *Agreement) checkMembers(file *crdt.Set) error {
	if a.needs(file) <= a.versionInUse() {
		return nil
	}
	older, silent := a.unfit(a.View(), a.needs(file))
	var todo []string
	if len(older) > 0 {
		todo = append(todo, "upgrade "+strings.Join(older, ", "))
	}
	if len(silent) > 0 {
		todo = append(todo, "start or forget "+strings.Join(silent, ", ")+" (version unknown)")
	}
	if todo == nil {
		return nil
	}
	return &api.Refusal{Status: http.StatusConflict, Detail: fmt.Sprintf(
		"older nodes cannot read these limits, which use newer settings: %s, then reload", strings.Join(todo, " and "))}
}

// heard handles a set of limits from a peer. It does nothing unless this node is withholding its
// config file because some members may be too old for it. Caller holds mu.
func (a *Agreement) heard(set *crdt.Set) {
	switch u := &a.upgrade; {
	case !u.withheld.Load():
	case a.needs(set) >= a.withheldVersion(): // the cluster depends on that version already
		a.publishFile()
	default:
		if a.needs(set) > a.versionInUse() {
			u.inUse.Store(int64(a.needs(set)))
			a.changed.Store(true) // ForPeer may now return the active set
		}
		if u.cluster == nil || set.Newer(u.cluster) {
			u.cluster = set
		}
		a.decideOnFile()
	}
}

// reviewMembers reacts to members that were upgraded, have joined or have left.
func (a *Agreement) reviewMembers() {
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case a.upgrade.withheld.Load():
		if a.View().Phase == gossip.Synced {
			a.upgrade.reviews++
		}
		a.decideOnFile()
	case a.versionInUse() > 0:
		older, _ := a.unfit(a.View(), a.versionInUse())
		a.report(older, "older nodes cannot read the cluster's limits, so they enforce their own and do not share usage; upgrade them")
	}
	a.reviewTrial()
}

// decideOnFile publishes the withheld file if all members support it, applies the cluster's limits
// if some are older, and otherwise keeps waiting. Caller holds mu.
func (a *Agreement) decideOnFile() {
	u, v := &a.upgrade, a.View()
	switch older, silent := a.unfit(v, a.withheldVersion()); {
	case len(older) > 0:
		a.report(older, "older nodes cannot read the limits in this node's config file; using the cluster's limits until those nodes are upgraded")
		if u.cluster != nil && a.needs(a.InForce()) > a.versionInUse() {
			a.adopt(u.cluster)
		}
	case v.Phase == gossip.Synced && (len(silent) == 0 || u.reviews > maxReviews):
		a.publishFile()
	}
}

// publishFile stops withholding the config file from peers. The newer of the file and the cluster's
// limits then wins, as at any startup. Caller holds mu.
func (a *Agreement) publishFile() {
	if a.file.Newer(a.InForce()) {
		if err := a.apply(a.file); err != nil {
			a.Log.Error("cannot apply the limits in this node's config file", "err", err)
		}
	}
	a.stopWithholding()
}

// stopWithholding ends the state in which a starting node keeps its config file from peers that may
// be too old for it. Caller holds mu.
func (a *Agreement) stopWithholding() {
	if u := &a.upgrade; u.withheld.Swap(false) {
		u.cluster, u.reported = nil, ""
		a.changed.Store(true)
	}
}

// report logs a warning when the list of older members has changed. Caller holds mu.
func (a *Agreement) report(older []string, message string) {
	names := strings.Join(older, ",")
	if names != "" && names != a.upgrade.reported {
		a.Log.Warn(message, "nodes", names)
	}
	a.upgrade.reported = names
}
