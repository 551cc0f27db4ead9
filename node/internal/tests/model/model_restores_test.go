package model_test

import (
	"fmt"
	"net/http"
	"time"

	"github.com/openclaw/edge/node/internal/tests/model"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/memnet"
)

// backup is a backup file, and the model's state when it was made.
type backup struct {
	file  string
	state *model.Model
}

func (w *world) backUp() backup {
	rec := w.send("GET", "/-/backup", "")
	w.expectStatus(rec, http.StatusOK)
	w.sleep(0) // the node has caught up with its peers
	b := backup{rec.Body.String(), w.model.Clone()}
	if len(w.cluster.members) > 1 {
		w.settleDown()
	}
	return b
}

// restore sends a backup to a random node. It does not update the model.
func (w *world) restore(g *generator, b backup) {
	w.at = g.IntN(3) % len(w.cluster.members)
	w.logf("POST /-/restore with the backup of %s", b.state.Now.UTC().Format("15:04:05.0"))
	w.decodeOK(w.serveAsOperator(newRequest("POST", "/-/restore?merge=true", b.file)), new(any))
}

// restoreFreshBackup makes a backup on the current node, and restores it on any node. That must
// change nothing.
func restoreFreshBackup(w *world, g *generator) { w.restore(g, w.backUp()) }

// restoreOwnBackup restores a backup after more has happened in the same cluster. That must change
// nothing.
func restoreOwnBackup(w *world, g *generator) {
	b := w.backUp()
	for range 1 + g.IntN(3) {
		w.settleDown()
		pick(g, charge, credit, reset, exhaust, topUp, settle, wait, restartNode)(w, g)
	}
	w.settleDown()
	w.restore(g, b)
	w.model.MayUndoEvictions()
	w.model.Crash() // like a snapshot, the backup may be the only copy of an evicted bucket
}

// restoreIntoEmptyCluster loses all nodes and their disks, and continues from a backup.
func restoreIntoEmptyCluster(w *world, g *generator) {
	b := w.backUp()
	w.logf("replace all nodes by new ones")
	for i, m := range w.cluster.members {
		w.at = i
		w.compareCounts()
		w.check(m.stop())
		w.model.ResetCounts(i)
		m.Config.DataDir = nodetest.Disk(m.T)
	}
	w.model.StopAll()
	w.check(w.cluster.found())
	w.sleep(0)
	w.model.RestoreIntoEmpty()
	for range 1 + g.IntN(2) {
		w.restore(g, b)
	}
	w.sleep(time.Second) // reservations that have expired meanwhile are refunded
}

// restoreOtherCluster restores two backups of another cluster, repeatedly and in any order, while
// this one uses the same quotas.
func restoreOtherCluster(w *world, g *generator) {
	c, ok := w.callFor(g, func(target string, limits []model.Limit) bool {
		return isQuota(target, limits) && limits[0].MaxBuckets == 0
	})
	if !ok {
		return
	}
	backups, restored := w.backUpOtherCluster(g, c), -1
	earlier := model.New(w.model.Config, w.model.Now)
	for range 3 {
		w.settleDown()
		if g.percent(15) {
			restartNode(w, g)
		} else {
			w.useQuota(g, c)
		}
		w.settleDown()
		i := g.IntN(len(backups))
		w.restore(g, backups[i])
		if i > restored {
			state := backups[i].state.Clone()
			state.Advance(w.model.Now)
			earlier.Advance(w.model.Now)
			w.model.Restore(state, earlier)
			restored, earlier = i, state
		}
	}
}

// backUpOtherCluster runs a cluster with the same name and config for a while, and returns an
// earlier and a later backup of it.
func (w *world) backUpOtherCluster(g *generator, c call) (backups []backup) {
	w.logf("start another cluster")
	other := &world{cluster: newCluster(w.node().T, memnet.New(1), 1, w.cluster.seeds), model: model.New(w.model.Config, time.Now())}
	other.cluster.config = w.cluster.config
	defer func() {
		other.cluster.close()
		for _, line := range other.history {
			w.history = append(w.history, "    other: "+line)
		}
	}()
	w.check(other.cluster.found())
	for range 2 {
		w.sleep(time.Second)
		w.settleDown()
		other.sleep(0)
		for range 1 + g.IntN(3) {
			other.useQuota(g, c)
		}
		bucket := other.model.Lookup(c.limits[0], c.Keys).BucketID
		if g.percent(30) && !other.model.RejectsTopUp(bucket) {
			id, tokens := model.GrantID{Bucket: bucket, ID: fmt.Sprint("other-", g.Uint32())}, 1+g.amount()
			plain := c
			plain.Amounts = nil
			other.expectStatus(other.sendTopUp(plain, id.ID, tokens), http.StatusOK)
			other.model.TopUp(id, tokens)
		}
		backups = append(backups, other.backUp())
	}
	return backups
}

// useQuota charges, credits or resets the bucket of a call. A large credit makes the node start a
// new generation of the bucket's counters.
func (w *world) useQuota(g *generator, c call) {
	c.Amounts = g.newCall(c.Target, c.limits).Amounts
	switch g.IntN(5) {
	case 0:
		c.Amounts = nil
		if !w.rejectsReset(c) {
			w.httpReset(c)
			w.model.Reset(c.Request)
		}
	case 1:
		w.credit(c, w.at)
	default:
		w.decodeOK(w.send("POST", c.url("charge"), ""), new(any))
		w.model.Charge(c.Request)
	}
}
