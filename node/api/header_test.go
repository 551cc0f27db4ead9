package api

import (
	"testing"
	"time"
)

func TestMillisTellsEveryWaitFromNever(t *testing.T) {
	const year = 365 * 24 * time.Hour
	for wait, want := range map[time.Duration]int64{
		(NeverMS - 1) * time.Millisecond: NeverMS - 1,
		NeverMS * time.Millisecond:       NeverMS + 1,
		year:                             year.Milliseconds(),
		Never:                            NeverMS,
	} {
		if got := Millis(wait); got != want {
			t.Errorf("Millis(%v) = %d, want %d", wait, got, want)
		}
	}
}
