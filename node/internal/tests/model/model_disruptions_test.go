package model_test

import (
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
)

// restartNode stops one node cleanly and starts it. Nothing may be lost.
func restartNode(w *world, _ *generator) {
	w.compareCounts()
	w.expectNoChange(func() {
		w.logf("restart")
		w.check(w.node().stop())
		w.startAgain()
	})
}

// startAgain starts the current node after a stop or a crash.
func (w *world) startAgain() {
	w.model.ResetCounts(w.at)
	if len(w.cluster.members) == 1 {
		w.model.StopAll()
	} else {
		w.model.MayMissErasure()
	}
	w.check(w.cluster.start(w.node()))
	w.sleep(0)
}

// restartCluster stops all nodes cleanly. Virtual time passes quickly while no node runs, so this
// is also how histories reach the end of long windows.
func restartCluster(w *world, g *generator) {
	const day = 24 * time.Hour
	down := pick(g, time.Second, time.Minute, untilNext(time.Hour)-10*time.Second, untilNext(day)-10*time.Second, untilNext(day)+5*day)
	w.expectNoChange(func() {
		w.stopAll()
		w.startAllAfter(max(time.Second, down.Round(time.Second)))
	})
}

func (w *world) stopAll() {
	for len(w.cluster.members) > 1 && w.expiresWithin(3*time.Second) { // a reservation's owner may stop first, and no other node would expire it in time
		w.sleep(time.Second)
		w.settleDown()
	}
	w.logf("stop all nodes")
	for i, m := range w.cluster.members {
		w.at = i
		w.compareCounts()
		w.check(m.stop())
		w.model.ResetCounts(i)
	}
}

func (w *world) startAllAfter(down time.Duration) {
	w.logf("start all nodes after %v", down)
	w.model.StopAll()
	time.Sleep(down)
	w.check(w.cluster.start(w.cluster.members...))
	time.Sleep(w.cluster.config.Lease + time.Second) // the downtime counts once all members have been back for a lease
	w.sleep(0)
}

// awaitSnapshot waits until a crash loses nothing that has happened so far. With several nodes
// there is no need to wait, because the peers have the state.
func (w *world) awaitSnapshot() {
	if len(w.cluster.members) == 1 {
		w.logf("wait for a snapshot")
		for again := true; again; { // wait again if a strict limit's reservation expires meanwhile, because a crash could lose its refund
			again = w.model.Config.HasStrict() && w.expiresWithin(w.cluster.config.Persist.SnapshotEvery+5*time.Second)
			w.sleep(w.cluster.config.Persist.SnapshotEvery + time.Second)
			w.settleDown()
		}
	}
}

func (w *world) crashAndRestart() {
	w.logf("crash and restart")
	w.node().Crash()
	w.node().disconnect()
	w.model.Crash()
	w.startAgain()
}

// crashNode kills a node right after a take. That take may be lost. Whatever a peer or a snapshot
// had must survive.
func crashNode(w *world, g *generator) {
	c, ok := w.callFor(g, takable)
	if !ok {
		return
	}
	w.awaitSnapshot()
	w.model.Predict(c.Request) // creates the buckets
	lost := w.model.Clone()
	d := w.decide(w.httpTake(c), c.Request)
	w.crashAndRestart()
	w.settleDown()
	lost.StopAll()
	if len(w.cluster.members) > 1 {
		lost.MayMissErasure()
	}
	lost.Advance(w.model.Now)
	for _, v := range d.Verdicts {
		b, without := w.model.Bucket(v.Bucket.BucketID), lost.Bucket(v.Bucket.BucketID)
		if !v.Locked {
			w.model.MayLoseLock(b, model.CrashLoss)
		}
		if b.Overflow {
			w.model.Forget(b, model.CrashLoss)
			continue
		}
		if v.Limit.Sliding > 0 {
			w.followLostTake(b, without, lost.Visible(without))
			continue
		}
		if got, ok := w.readBucket(b); ok && isNear(got.Used, without.Used, without.Margin) && w.model.Tolerates(model.CrashLoss) {
			b.Used, b.Margin, b.Unknown = without.Used, max(b.Margin, without.Margin), b.Unknown || without.Unknown
		}
		if b.Previous != without.Previous { // the window has ended meanwhile, and it is unknown whether it includes the take
			w.model.Forget(b, model.CrashLoss)
		}
	}
}

// followLostTake tells the model whether a crash has lost the last take of a sliding window. The
// parameter named without is the same bucket in a model that lacks the take, and the parameter
// named visible is the usage that a read of that bucket would show.
func (w *world) followLostTake(b, without *model.Bucket, visible model.Bucket) {
	got, _ := w.readBucket(b)
	kept := w.model.Visible(b)
	switch {
	case kept.Used == visible.Used, !isNear(got.Used, visible.Used, visible.Margin):
	case isNear(got.Used, kept.Used, kept.Margin):
		w.model.Forget(b, model.CrashLoss)
	case w.model.Tolerates(model.CrashLoss):
		b.LoseTake(without)
	}
}

// race sends a burst to every node within one gossip round. Each node decides alone, so the cluster
// admits at most what is left once per node. Afterwards all that was admitted must count, as a debt
// if necessary.
func race(w *world, g *generator) {
	c, ok := w.callFor(g, takable)
	if !ok || len(w.cluster.members) == 1 {
		return
	}
	w.logf("the next takes reach all nodes at the same moment")
	w.model.Judge(c.Request) // creates the buckets
	before := w.model.Clone()
	for w.at = range w.cluster.members {
		w.burst(before.Clone(), c, 1+g.IntN(3))
	}
	w.model.MayStillWait()
}

// burst repeats a call n times on the current node. view is a copy of the model with only the takes
// that this node knows of.
func (w *world) burst(view *model.Model, c call, n int) {
	for range n {
		want := view.Judge(c.Request)
		w.compare(w.httpTake(c), &want)
		view.Apply(w.at, want)
		w.model.Apply(w.at, want)
	}
}

// raceCredits sends one credit to every node within one gossip round. Together they may give back
// more than was used, but later takes and charges must still count in full.
func raceCredits(w *world, g *generator) {
	c, ok := w.callFor(g, someBuckets)
	if !ok || len(w.cluster.members) == 1 {
		return
	}
	w.logf("the next credits reach all nodes at the same moment")
	w.credit(c, g.Perm(len(w.cluster.members))...)
}

// suspend holds back the packets from and to the current node for 6 s, as SIGSTOP does. It calls
// meanwhile once the others have given up on that node.
func (w *world) suspend(meanwhile func()) {
	m, began := w.node(), time.Now()
	w.logf("suspend")
	holdUntil := func(after time.Duration) {
		for left := time.Until(began.Add(after)); left > 0; left = time.Until(began.Add(after)) {
			w.cluster.delay(m, time.Until(began.Add(6*time.Second)))
			w.sleep(min(left, 200*time.Millisecond))
		}
	}
	holdUntil(5 * time.Second)
	meanwhile()
	holdUntil(6 * time.Second)
	w.cluster.delay(m, 0)
	w.check(w.cluster.awaitReady())
	w.model.RefillOnOtherSides(time.Since(began.Add(w.cluster.config.Lease * 3 / 2)))
	w.sleep(w.cluster.config.Lease)
}

// auditAll compares every node with the model.
func auditAll(w *world, _ *generator) {
	for w.at = range w.cluster.members {
		w.audit()
	}
}
