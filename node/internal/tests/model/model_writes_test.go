package model_test

import (
	"slices"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/model"
)

// write makes one administrative write.
func write(w *world, g *generator) {
	pick(g, changeAccount, changeAccount, changeAccount, blockNetwork, clearAccount, topUp, topUp, revoke, eraseCustomer)(w, g)
}

// writeOnSeveralNodes makes writes without waiting for gossip. Each is on all nodes when it is
// acknowledged.
func writeOnSeveralNodes(w *world, g *generator) {
	w.awayFromWindowEnd()
	for range 3 {
		w.at = g.IntN(3) % len(w.cluster.members)
		pick(g, changeAccount, changeAccount, clearAccount, topUp, revoke)(w, g)
	}
}

// awayFromWindowEnd waits until no block, no override and no window of a minute or longer ends
// during the next few writes.
func (w *world) awayFromWindowEnd() {
	const writes = 8 * time.Second
	ends := func(l model.Limit) bool { return !l.Carries() && l.ResetsBetween(time.Now(), time.Now().Add(writes)) }
	for slices.ContainsFunc(w.model.Config.Limits, ends) || w.model.BlockEndsWithin(writes) || w.model.OverrideEndsWithin(writes) {
		w.sleep(time.Second)
		w.settleDown()
	}
}

// crashAfterWrite kills a node right after it has acknowledged a write. The write must survive,
// with the buckets that it changed.
func crashAfterWrite(w *world, g *generator) {
	w.awaitSnapshot()
	write(w, g)
	w.crashAndRestart()
}

// writeWhileDown makes a write that one node misses. That node must learn of it, and must not bring
// back what the write removed.
func writeWhileDown(w *world, g *generator) {
	down := w.at
	if len(w.cluster.members) == 1 {
		return
	}
	w.awayFromWindowEnd()
	w.compareCounts()
	w.logf("stop")
	w.check(w.node().stop())
	w.at = (down + 1) % len(w.cluster.members)
	w.sleep(0)
	before := w.model.Clone()
	write(w, g)
	w.model.MayHaveMissedRates(before)
	w.at = down
	w.logf("start")
	w.startAgain()
}

// writeInPartition isolates the current node, and writes to one customer and one grant on both
// sides. After the partition, the later write of each account field wins, and the grant counts
// once, with the larger amount.
func writeInPartition(w *world, g *generator) {
	customer, ok := w.pickCustomer(g)
	if !ok || len(w.cluster.members) == 1 {
		return
	}
	w.awayFromWindowEnd()
	sides := []int{w.at, (w.at + 1) % len(w.cluster.members)}
	w.logf("lose the connection to all other nodes")
	w.cluster.isolate(w.node())
	detected := time.Now().Add(w.cluster.config.Lease * 3 / 2)
	before := w.model.Clone()
	w.topUpOnBothSides(g, sides)
	for range 3 {
		w.at = pick(g, sides...)
		w.changeInPartition(g, customer)
	}
	w.logf("heal the partition")
	w.check(w.cluster.heal())
	w.model.RefillOnOtherSides(time.Since(detected))
	w.sleep(w.cluster.config.Lease)
	w.model.MayHaveResizedApart(customer, before)
}

func (w *world) topUpOnBothSides(g *generator, sides []int) {
	c, id, ok := w.pickGrant(g, 0)
	if _, known := w.model.Grant(id); !ok || known || w.model.RejectsTopUp(id.Bucket) {
		return
	}
	tokens := 1 + g.amount()
	for _, w.at = range sides {
		var got api.ToppedUp
		w.decodeOK(w.sendTopUp(c, id.ID, tokens), &got)
		w.model.TopUp(id, tokens)
		w.afterWrite(got.Nodes)
		tokens = pick(g, tokens, 1+g.amount())
	}
}

// changeInPartition changes or erases an account.
func (w *world) changeInPartition(g *generator, c model.Customer) {
	// Usage that one side records during the partition survives an erasure on the other side. The
	// expiry of a reservation records usage, so no customer is erased while one is about to expire.
	if g.percent(15) && !w.expiresWithin(time.Minute) && !w.model.HasRekeyedPart(c) {
		w.erase(c)
		w.model.MayMissErasure()
	} else {
		change := w.newChange(g, c)
		change.Replace = true // neither side can compare it with the other's writes
		w.change(c, change)
	}
	w.sleep(200 * time.Millisecond) // longer than a tick of the clock, so that the next write has a later timestamp
}
