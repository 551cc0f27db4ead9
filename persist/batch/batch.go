// Package batch splits a store operation on many keys into batches, and combines their results.
package batch

import (
	"errors"
	"maps"

	"github.com/openclaw/edge/persist"
)

// Split divides items, in order, into batches of at most count items and limit bytes. An item that
// is larger than limit gets a batch of its own.
func Split[T any](items []T, size func(T) int, count, limit int) [][]T {
	var batches [][]T
	from, sum := 0, 0
	for i, item := range items {
		n := size(item)
		if i > from && (i-from == count || sum+n > limit) {
			batches = append(batches, items[from:i])
			from, sum = i, 0
		}
		sum += n
	}
	if from < len(items) {
		batches = append(batches, items[from:])
	}
	return batches
}

// Call calls the function do for each batch, and combines the results into one error, as
// persist.Store specifies it. The function do returns either the keys that failed, or an error for
// the whole batch. The map failed holds keys that have already failed, and may be nil.
//
// If a batch is Rejected, a single key may be the cause, so Call halves the batch and tries each
// half, up to splits times in total. After any other error for a whole batch, the remaining batches
// are not tried.
func Call(batches [][]persist.Entry, failed map[string]*persist.Error, splits int, do func([]persist.Entry) (map[string]*persist.Error, error)) error {
	if failed == nil {
		failed = map[string]*persist.Error{}
	}
	done := 0
	for len(batches) > 0 {
		keys := batches[0]
		batches = batches[1:]
		some, err := do(keys)
		var (
			e       *persist.Error
			stopped *stop
		)
		switch {
		case errors.As(err, &stopped):
			return stopped.error
		case err == nil:
			maps.Copy(failed, some)
			done += len(keys) - len(some)
			continue
		case !errors.As(err, &e):
			return err
		case e.Kind == persist.Rejected && len(keys) > 1 && splits > 0:
			splits--
			half := len(keys) / 2
			batches = append([][]persist.Entry{keys[:half], keys[half:]}, batches...)
			continue
		}
		if done == 0 && len(failed) == 0 && e.Kind != persist.Rejected {
			return e
		}
		for _, item := range keys {
			failed[item.Key] = e
		}
		if e.Kind == persist.Rejected {
			continue
		}
		notSent := *e
		if notSent.Kind == persist.Unknown {
			notSent.Kind = persist.Failed
		}
		for _, keys := range batches {
			for _, item := range keys {
				failed[item.Key] = &notSent
			}
		}
		break
	}
	if len(failed) > 0 {
		return &persist.Partial{Keys: failed}
	}
	return nil
}

type stop struct{ error }

// Stop wraps err so that Call stops and returns err unchanged. Use it for errors from the callback
// that was passed to Store.Get.
func Stop(err error) error { return &stop{err} }
