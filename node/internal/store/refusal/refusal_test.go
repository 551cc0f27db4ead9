package refusal

import (
	"testing"

	"github.com/openclaw/edge/node/internal/limit"
)

func TestTheLastRefusalIsRememberedUntilTheLockIsTaken(t *testing.T) {
	var lock Lock
	var last Last
	var l limit.Limit
	want := func(what string, key uint64, known bool) {
		t.Helper()
		if left, got := last.Left(&lock, &l, key, 5); got != known || known && left != 100*100 {
			t.Errorf("%s: key %d has %d left, known: %v", what, key, left, got)
		}
	}
	lock.Lock()
	want("nothing was refused", 0, false)
	for _, key := range []uint64{10, 100} {
		last.Remember(&lock, &l, key, 5, 0, 100*100)
		want("just now", key, true)
	}
	want("another one since", 10, false)
	lock.Unlock()
	lock.LockToLook()
	want("somebody looked", 100, true)
	lock.Unlock()
	lock.Lock()
	want("somebody may have changed it", 100, false)
	last.Remember(&lock, &l, 100, 5, 1, 100*100)
	want("the customer had another plan", 100, false)
}
