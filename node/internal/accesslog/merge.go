package accesslog

import (
	"cmp"
	"context"
	"slices"
)

// Merge calls visit for the requests of all logs, in the order of their times. Equal times keep the
// order of the logs, and then of the lines. An entry is valid during the call.
func Merge(ctx context.Context, logs []*Log, visit func(*Entry)) error {
	var queue []int // indexes of the logs that have a ready entry, sorted by that entry's time
	compare := func(a, b int) int {
		return cmp.Or(cmp.Compare(logs[a].ready[0].Time, logs[b].ready[0].Time), cmp.Compare(a, b))
	}
	enqueue := func(i int) error {
		err := logs[i].fill(ctx)
		if len(logs[i].ready) > 0 {
			at, _ := slices.BinarySearchFunc(queue, i, compare)
			queue = slices.Insert(queue, at, i)
		}
		return err
	}
	for i := range logs {
		if err := enqueue(i); err != nil {
			return err
		}
	}
	for len(queue) > 0 {
		i := queue[0]
		queue = slices.Delete(queue, 0, 1)
		visit(&logs[i].ready[0])
		logs[i].ready = logs[i].ready[1:]
		if err := enqueue(i); err != nil {
			return err
		}
	}
	return nil
}
