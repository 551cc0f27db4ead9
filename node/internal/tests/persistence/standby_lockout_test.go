package persistence

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestStandbyFollowsLockouts(t *testing.T) {
	seeds.SkipSlow(t)
	for _, settings := range []string{
		"refill_rate: 1/h, lockout: 6h",
		"refill_rate: 1/h, lockout: [2h, 6h], strict: true",
		"window: day, lockout: [2h, 6h]",
		"window: 1h, sliding: true, lockout: 6h",
	} {
		t.Run(settings, func(t *testing.T) {
			limits := fmt.Sprintf("limits: [{name: api, key: org, capacity: 1, %s}]", settings)
			harness.Story(t, 1, limits, func(_ *memnet.Network, primary []*harness.Operator) {
				standby, machines := harness.Operators(t, memnet.New(2), 2, limits)
				defer harness.StopAll(machines...)
				time.Sleep(5 * time.Second)
				playLockouts(t, primary[0], standby[0], standby[1])
			})
		})
	}
}

func playLockouts(t *testing.T, primary, standby, peer *harness.Operator) {
	lock := func(o *harness.Operator) {
		t.Helper()
		o.OK("POST /v1/take/api/ann")
		o.Want("POST /v1/take/api/ann", `"locked":true`)
	}
	unlock := func(o *harness.Operator) { o.OK("POST /v1/reset/api/ann") }
	backup := func() string {
		time.Sleep(time.Second)
		return primary.Do("GET /-/backup", "")
	}
	expect := func(what, file string, step int) { // step 0 means unlocked
		t.Helper()
		restore(file, standby)
		if b := bucketOf(peer, "ann"); (b.LockedForMS > time.Hour.Milliseconds()) != (step > 0) || b.LockoutStep > step {
			t.Errorf("%s: locked for %d ms at step %d, want step %d", what, b.LockedForMS, b.LockoutStep, step)
		}
	}
	lock(primary)
	locked := backup()
	unlock(primary)
	unlocked := backup()
	lock(primary)
	expect("a lockout", locked, 1)
	expect("its end", unlocked, 0)
	expect("an older lockout", locked, 0)
	expect("a second lockout", backup(), 1)
	expect("an older unlock", unlocked, 1)

	peer.Want("POST /v1/take/api/ann", `"locked":true`)
	unlock(primary)
	lock(primary)
	unlock(primary)
	expect("several changes between two copies", backup(), 0)

	lock(primary)
	expect("a third lockout", backup(), 1)
	unlock(standby)
	expect("an unlock on the standby", backup(), 0)
	lock(standby)
	unlock(primary)
	expect("a lockout on the standby", backup(), 1)
}

func TestARestoreLeavesALockoutSetAside(t *testing.T) {
	const limits = "limits: [{name: api, key: org, capacity: 1, window: %s, lockout: 6h}]"
	harness.Story(t, 1, fmt.Sprintf(limits, "day"), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		time.Sleep(3 * time.Minute) // so that the two windows start at different times
		o.OK("POST /v1/take/api/ann")
		o.Want("POST /v1/take/api/ann", `"locked":true`)
		o.Reload(2, fmt.Sprintf(limits, "90s"))
		restore(o.Do("GET /-/backup", ""), o)
		o.OK("POST /v1/take/api/ann")
	})
}

func TestARestoreKeepsTheLockoutsOfTwoWindowsApart(t *testing.T) {
	const limits = "limits: [{name: api, key: org, capacity: 1, window: %s, lockout: [2m, 6h]}]"
	harness.Story(t, 1, fmt.Sprintf(limits, "90s"), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		lock := func() {
			time.Sleep(3 * time.Minute) // the previous lockout ends, but its step is remembered
			o.OK("POST /v1/take/api/ann")
			o.Want("POST /v1/take/api/ann", `"locked":true`)
		}
		lock()
		o.Reload(2, fmt.Sprintf(limits, "day"))
		lock()
		o.Reload(3, fmt.Sprintf(limits, "90s"))
		restore(o.Do("GET /-/backup", ""), o)
		o.OK("POST /v1/take/api/ann")
	})
}

func TestARestoredLockoutBelongsToTheWindowOfItsBackup(t *testing.T) {
	const limits = "limits: [{name: api, key: org, capacity: 1, window: %s, lockout: 6h}]"
	for window, want := range map[string]string{"90s": `^200`, "month": `"locked":true`} { // the story begins on the first of a month
		harness.Story(t, 1, fmt.Sprintf(limits, "day"), func(_ *memnet.Network, nodes []*harness.Operator) {
			primary := nodes[0]
			others, machines := harness.Operators(primary.T, memnet.New(2), 1, fmt.Sprintf(limits, window))
			defer harness.StopAll(machines...)
			standby := others[0]
			time.Sleep(3 * time.Minute)
			primary.OK("POST /v1/take/api/ann")
			primary.Want("POST /v1/take/api/ann", `"locked":true`)
			primary.OK("POST /v1/credit/api/ann?tokens=1") // only the lockout denies now
			copyTo(standby, primary)
			standby.Want("POST /v1/take/api/ann", want)
			standby.Reload(2, fmt.Sprintf(limits, "day"))
			standby.Want("POST /v1/take/api/ann", `"locked":true`)
		})
	}
}

func TestAnUnlockReachesAStandbyAfterAnEditAndItsRevert(t *testing.T) {
	const limits = "limits: [{name: api, key: org, capacity: 1, window: %s, lockout: [30m, 2h]}]"
	harness.Story(t, 1, fmt.Sprintf(limits, "day"), func(_ *memnet.Network, nodes []*harness.Operator) {
		primary := nodes[0]
		others, machines := harness.Operators(primary.T, memnet.New(2), 1, fmt.Sprintf(limits, "day"))
		defer harness.StopAll(machines...)
		standby := others[0]
		time.Sleep(3 * time.Minute)
		primary.OK("POST /v1/take/api/ann")
		primary.Want("POST /v1/take/api/ann", `"locked":true`)
		copyTo(standby, primary)
		time.Sleep(time.Second)
		primary.OK("POST /v1/reset/api/ann")
		for i, window := range []string{"90s", "day"} {
			time.Sleep(time.Minute)
			primary.Reload(2+i, fmt.Sprintf(limits, window))
			standby.Reload(2+i, fmt.Sprintf(limits, window))
			copyTo(standby, primary)
		}
		standby.OK("POST /v1/take/api/ann")
	})
}

func TestAnAnnouncedRetryTimeSurvivesAnEditAndItsRevert(t *testing.T) {
	const limits = "limits: [{name: api, key: org, capacity: 1, window: day%s}]"
	harness.Story(t, 1, fmt.Sprintf(limits, ", lockout: 20s"), func(_ *memnet.Network, nodes []*harness.Operator) {
		o := nodes[0]
		o.OK("POST /v1/take/api/ann")
		o.Want("POST /v1/take/api/ann", `"locked":true`)
		time.Sleep(time.Minute)
		o.Reload(2, fmt.Sprintf(limits, ""))
		o.Reload(3, fmt.Sprintf(limits, ", lockout: 20s"))
		o.Want("POST /v1/take/api/ann", `^429`) // the client was told to wait until midnight, so this starts no lockout
		o.OK("POST /v1/credit/api/ann?tokens=1")
		o.OK("POST /v1/take/api/ann")
	})
}
