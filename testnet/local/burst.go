package local

import (
	"fmt"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/testnet/judge"
)

// Burst sends count simultaneous takes for one bucket, spread over the running nodes, and records
// them in Observed. It returns when all are decided, which takes time for a strict limit.
//
// The takes are not attributed to a node, because the leader counts those of a strict limit. So the
// caller must remove the bucket from Observed.Holdings before judging the run, or the judge would
// compare each node's count with takes that name no node.
func (t *Testnet) Burst(id judge.ID, count int) error {
	up := t.Up()
	if len(up) == 0 {
		return fmt.Errorf("local: no node is running; start one before a burst on %s", id.Limit)
	}
	takes := make([]judge.Take, count)
	var all errgroup.Group
	for i := range takes {
		at := t.Now()
		all.Go(func() error {
			d, err := up[i%len(up)].Node.Take(id.Limit, id.Key, 1)
			takes[i] = judge.Take{At: at, Cost: 1, Admitted: d.Allowed, Backup: d.Backup}
			return err
		})
	}
	if err := all.Wait(); err != nil {
		return fmt.Errorf("local: %w", err)
	}
	for _, take := range takes {
		t.Observed.Note(take, id)
	}
	return nil
}
