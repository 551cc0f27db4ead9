package httpapi

import (
	"errors"
	"strconv"
	"testing"
	"time"
)

func TestARetryIsRejectedIfItsFirstAttemptMayBeForgotten(t *testing.T) {
	start := time.Date(2030, time.January, 1, 0, 0, 0, 0, time.UTC)
	writes := pageWrites{byID: map[string]*pageWrite{}, since: start}
	get := func(id string, age, uptime time.Duration, want error) *pageWrite {
		t.Helper()
		w, err := writes.getOrCreate(id, age, start.Add(uptime))
		if !errors.Is(err, want) {
			t.Fatalf("%s after %v: error %v, want %v", id, uptime, err, want)
		}
		return w
	}
	get("before the start", 2*time.Minute, time.Minute, errUnknownOutcome)
	get("lost on its way", time.Second, time.Minute, nil)
	first := get("a", 0, time.Minute, nil)
	if get("a", time.Hour, time.Hour+time.Minute, nil) != first {
		t.Error("a retry has a record of its own")
	}
	get("a", 2*time.Hour, 2*time.Hour+time.Minute, errUnknownOutcome)

	get("b", 0, 3*time.Hour, nil)
	for i := range maxPageWrites {
		get(strconv.Itoa(i), 0, 3*time.Hour+time.Second, nil)
	}
	get("b", time.Minute, 3*time.Hour+time.Minute, errUnknownOutcome)
}
