// Package seeds says how many random worlds the tests play, and which. Without a word the same ones
// every time, so that one commit gets one answer.
//
//	-short            only the first
//	not the full tier a tenth of them; see package tier
//	OPENCLAW_LONG=1   ten times as many, every deliberate bug, long chaos
//	OPENCLAW_SEED=27  this one alone, as a failed test printed it
//
// bash testnet/test.sh explore plays every test that calls List or Run on new seeds.
package seeds

import (
	"fmt"
	"os"
	"strconv"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// Long reports whether OPENCLAW_LONG asks for all that there is.
func Long() bool { return os.Getenv("OPENCLAW_LONG") != "" }

// List returns the seeds 1 to n, fewer or more of them as the package says, or the one of OPENCLAW_SEED.
func List(t testing.TB, n int) []uint64 {
	if text := os.Getenv("OPENCLAW_SEED"); text != "" {
		seed, err := strconv.ParseUint(text, 10, 64)
		if err != nil {
			t.Fatal("OPENCLAW_SEED is no number: ", err)
		}
		return []uint64{seed}
	}
	switch {
	case Long():
		n *= 10
	case testing.Short():
		n = min(n, 1)
	case !tier.IsFull(t):
		n = (n + 9) / 10
	}
	seeds := make([]uint64, n)
	for i := range seeds {
		seeds[i] = uint64(i + 1)
	}
	return seeds
}

// Run plays the seeds of List, each as a subtest beside the others.
func Run(t *testing.T, n int, play func(t *testing.T, seed uint64)) {
	for _, seed := range List(t, n) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			if os.Getenv("OPENCLAW_LIST_HISTORIES") != "" {
				return // explore wants only the names, to play each history in a process of its own
			}
			t.Parallel()
			play(t, seed)
		})
	}
}
