package limit

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/clock/timeofday"
)

// Every reload can introduce new limit names, and a process accepts at most maxNames of them.
func TestNamesOfLimitsAreBounded(t *testing.T) {
	clock := refill.New(refill.Config{})
	g := Registry{Refill: clock, Time: &timeofday.Clock{Config: timeofday.Config{Wall: time.Now, Refill: clock}}}
	for i := range maxNames - 1 { // simulate the names of earlier reloads
		g.indexOf(fmt.Sprint("gone-", i))
	}
	for _, c := range []struct {
		name string
		want error
	}{{"last", nil}, {"one too many", errNames}, {"last", nil}} {
		set, err := crdt.NewSet(0, 1, []crdt.Definition{{Name: c.name, Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: 1}})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := g.Apply(set, new(InForce)); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
	}
}
