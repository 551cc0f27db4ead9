package persistence

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

// move runs a test on an old and a new cluster with one limit named api, first as an ordinary limit
// and then as a strict one. The old cluster has run for longer than any lockout.
func move(t *testing.T, settings string, story func(old *harness.Operator, nodes []*harness.Operator)) {
	for _, strict := range []bool{false, true} {
		if strict && testing.Short() {
			continue
		}
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			yaml := fmt.Sprintf("limits: [{name: api, key: org, strict: %t, %s}]", strict, settings)
			harness.Story(t, 1, yaml, func(_ *memnet.Network, old []*harness.Operator) {
				time.Sleep(11 * time.Minute)
				nodes, machines := harness.Operators(t, memnet.New(2), 2, yaml)
				defer harness.StopAll(machines...)
				time.Sleep(5 * time.Second)
				story(old[0], nodes)
			})
		})
	}
}

// restore sends a file to some nodes at the same moment, and waits for gossip before and after.
func restore(file string, nodes ...*harness.Operator) {
	time.Sleep(time.Second)
	for _, o := range nodes {
		o.Do("POST /-/restore?merge=true", file)
	}
	time.Sleep(time.Second)
}

func bucketOf(o *harness.Operator, key string) (b api.Bucket) {
	o.T.Helper()
	if err := json.Unmarshal([]byte(o.Do("GET /v1/buckets/api/"+key, "")), &b); err != nil {
		o.T.Fatal(err)
	}
	return b
}

func TestRestoreAddsTheQuotasOfAnotherCluster(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 1000, window: month", func(old *harness.Operator, nodes []*harness.Operator) {
		a, b := nodes[0], nodes[1]
		corrected := func(o *harness.Operator, key string) { // a credit this large starts a new generation of the bucket's slots
			o.OK("POST /v1/charge/api/"+key+"?cost=5000", "POST /v1/credit/api/"+key+"?tokens=5000")
		}
		old.OK("POST /v1/take/api/reset?cost=900", "POST /v1/reset/api/reset", "POST /v1/take/api/theirs?cost=100",
			"POST /v1/take/api/ours?cost=700", "POST /v1/topup/api/ours?tokens=500")
		corrected(old, "theirs")
		a.OK("POST /v1/take/api/reset?cost=800", "POST /v1/reset/api/reset", "POST /v1/take/api/theirs?cost=700", "POST /v1/take/api/ours?cost=100")
		corrected(a, "ours")
		check := func(reset, theirs, ours float64) {
			a.T.Helper()
			for _, o := range nodes {
				o.WantUsage("org=reset", reset, 0)
				o.WantUsage("org=theirs", theirs, 0)
				o.WantUsage("org=ours", ours, 500)
			}
		}
		first := old.Do("GET /-/backup", "")
		restore(first, a, b)
		check(0, 800, 800)

		b.OK("POST /v1/take/api/reset?cost=5", "POST /v1/reset/api/theirs")
		corrected(b, "ours")
		own := b.Do("GET /-/backup", "")
		corrected(b, "ours")
		harness.RestartAfter(time.Minute, a.Machine, b.Machine)
		restore(first, b)
		restore(own, a)
		check(5, 0, 800)

		old.Restart()
		old.OK("POST /v1/charge/api/reset?cost=30", "POST /v1/charge/api/theirs?cost=20", "POST /v1/credit/api/ours?tokens=200")
		restore(old.Do("GET /-/backup", ""), a)
		restore(first, b)
		check(35, 20, 600)
	})
}

func TestRestoreAddsThePreviousWindow(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 1000, window: day", func(old *harness.Operator, nodes []*harness.Operator) {
		a := nodes[0]
		for _, o := range []*harness.Operator{old, a} {
			o.OK("POST /v1/take/api/ann?cost=900", "POST /v1/reset/api/ann", "POST /v1/take/api/ann?cost=40")
		}
		file := old.Do("GET /-/backup", "")
		harness.RestartAfter(24*time.Hour, old.Machine, a.Machine, nodes[1].Machine)
		a.OK("POST /v1/charge/api/ann?cost=7")
		restore(file, a, a)
		nodes[1].WantUsage("org=ann&window=previous", 80, 0)
		nodes[1].WantUsage("org=ann", 7, 0)
	})
}

func TestARestoredReservationIsRefundedOnce(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 1000, window: month", func(old *harness.Operator, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/api/ann?cost=600", "POST /v1/reset/api/ann", "POST /v1/take/api/ann?cost=70")
		time.Sleep(2 * time.Second) // keep this reset earlier than the reservation below, or it would cancel that refund
		old.OK("POST /v1/take/api/ann?cost=900", "POST /v1/reset/api/ann", "POST /v1/reserve/api/ann?cost=500&ttl=20s")
		restore(old.Do("GET /-/backup", ""), a)
		a.WantUsage("org=ann", 570, 0)
		time.Sleep(30 * time.Second)
		a.WantUsage("org=ann", 70, 0)
		restore(old.Do("GET /-/backup", ""), a) // the old cluster has refunded it too
		time.Sleep(5 * time.Second)
		a.WantUsage("org=ann", 70, 0)
	})
}

func TestRestoreMakesNoDebtInATokenBucket(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 100, refill_rate: 1", func(old *harness.Operator, nodes []*harness.Operator) {
		a := nodes[0]
		for _, o := range []*harness.Operator{old, a} {
			o.OK("POST /v1/take/api/idle?cost=90")
		}
		time.Sleep(100 * time.Second)
		for _, o := range []*harness.Operator{old, a} {
			o.OK("POST /v1/take/api/busy?cost=90", "POST /v1/take/api/some?cost=30")
		}
		old.OK("POST /v1/take/api/theirs?cost=50")
		file := old.Do("GET /-/backup", "")
		restore(file, a)
		restore(file, nodes[1])
		for key, want := range map[string]float64{"idle": 0, "busy": 97, "some": 55, "theirs": 46} {
			if got := bucketOf(a, key).Used; got < want-1 || got > want+1 {
				a.T.Errorf("%s has used %v, want %v", key, got, want)
			}
		}
	})
}

func TestRestoreKeepsLiveLockouts(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 1, window: month, lockout: 10m", func(old *harness.Operator, nodes []*harness.Operator) {
		a := nodes[0]
		lock := func(o *harness.Operator, keys ...string) {
			for _, key := range keys {
				o.OK("POST /v1/take/api/" + key)
				o.Want("POST /v1/take/api/"+key, "^429")
			}
			time.Sleep(time.Second)
		}
		lock(a, "later")
		a.OK("POST /v1/reset/api/later")
		time.Sleep(time.Second)
		lock(old, "ours", "theirs", "pardoned", "later")
		old.OK("POST /v1/reset/api/ours")
		lock(a, "ours", "pardoned")
		a.OK("POST /v1/reset/api/pardoned")
		restore(old.Do("GET /-/backup", ""), a)
		for key, locked := range map[string]bool{"ours": true, "theirs": true, "later": true, "pardoned": false} {
			left := time.Duration(bucketOf(nodes[1], key).LockedForMS) * time.Millisecond
			tooShort := locked && left < 9*time.Minute
			tooLong := left > 10*time.Minute || !locked && left > 0
			if tooShort || tooLong {
				a.T.Errorf("%s is locked for %v, want locked: %t", key, left, locked)
			}
		}
	})
}

func TestARestoredReservationRefundsNothingAfterItsReset(t *testing.T) {
	harness.LongStory(t)
	seeds.SkipSlow(t)
	move(t, "capacity: 1000, window: month", func(old *harness.Operator, nodes []*harness.Operator) {
		a := nodes[0]
		a.OK("POST /v1/take/api/ann?cost=7")
		old.OK("POST /v1/reserve/api/ann?cost=200&ttl=20s", "POST /v1/reserve/api/bob?cost=200&ttl=20s")
		restore(old.Do("GET /-/backup", ""), a)
		for _, key := range []string{"ann", "bob"} {
			old.OK("POST /v1/reset/api/"+key, "POST /v1/take/api/"+key+"?cost=250")
		}
		restore(old.Do("GET /-/backup", ""), a)
		time.Sleep(30 * time.Second)
		a.WantUsage("org=ann", 257, 0)
		a.WantUsage("org=bob", 250, 0)
	})
}
