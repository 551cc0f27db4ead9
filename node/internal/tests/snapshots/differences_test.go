package snapshots

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/persist/segment"
)

// This file has all cases in which the stores may restore something else than whole segments of the
// same moment. Run the test with -v to see each one.

func isTokenBucket(name string) bool {
	limit, _, _ := strings.Cut(name, "/")
	return limit == "burst" || limit == "slow" || limit == "login"
}

// noteReplan is called before a node changes a customer's account. Only that node adjusts the
// customer's buckets to a new rate. noteReplan records the buckets whose copies on other nodes may
// miss this adjustment, because the node lacks them or does not reach all others.
func (s *history) noteReplan(h *host, key string) {
	s.accounts = append(s.accounts, key)
	for _, limit := range plannedLimits {
		has := func(h *host) bool {
			b, _ := h.Look(limit, key)
			return len(b.Slots) > 0
		}
		if len(s.hosts) > 1 && !s.isWhole() || !has(h) && slices.ContainsFunc(s.running(), has) {
			s.replanned[limit+"/"+key] = true
		}
	}
}

// noteLatePlans is called when a node loses its disk. Its next run may read a bucket long before
// the customer's plan, if one of the stores is stale or down.
func (s *history) noteLatePlans() {
	for _, key := range s.accounts {
		for _, limit := range plannedLimits {
			s.replanned[limit+"/"+key] = true
		}
	}
}

// isKnownDifference reports whether one writer's values may restore got instead of want.
//
// A snapshot refills the copy that it stores, and omits it if it has expired. It does not refill
// the bucket in memory. So a rate that arrives late applies to the bucket in memory since its last
// use, but to the stored copy only since the snapshot.
func (s *history) isKnownDifference(name string, want, got usage) bool {
	if differsByProbeClock(name, want, got) {
		return true
	}
	if !s.replanned[name] || got.slots != want.slots && got.slots != "" {
		return false
	}
	s.noteKnown("late rate", name, want, got)
	return true
}

// differsByProbeClock reports whether two copies of a refilling bucket have the same takes, and
// differ by at most a millisecond of the fastest refill. Stored times are whole milliseconds, so
// the refill clocks of two probes can be that far apart.
func differsByProbeClock(name string, want, got usage) bool {
	const refill = 10 // thousandths of a token
	refills := isTokenBucket(name) || strings.HasPrefix(name, "sliding/")
	return refills && got.slots == want.slots && max(got.Used-want.Used, want.Used-got.Used) <= refill
}

// dependsOnOldCopies reports whether the restored usage may change if the shared stores also have
// an older copy of a bucket. A former owner's copy stays for as long as that node runs, and the
// owner's own older copy stays while a newer one is in the fallback store or under another part
// number. If the bucket has been evicted or has got another rate since, the join counts the wrong
// refill for the older takes. The owner's newest values alone must still restore the exact usage.
func dependsOnOldCopies(name string) bool { return isTokenBucket(name) }

func (s *history) noteKnown(why, name string, want, got usage) {
	s.t.Logf("known difference (%s): %s restored %v used instead of %v", why, name, got.Used.Tokens(), want.Used.Tokens())
}

// isBucketSegment reports whether a segment holds buckets other than those of sliding windows.
func isBucketSegment(name string) bool { return name[0] >= '0' && name[0] <= '9' }

// ownerOf returns the writer that has packed the segment of a bucket.
func (s *history) ownerOf(name string, whole contents) uint64 {
	limit, key, _ := strings.Cut(name, "/")
	wanted := fmt.Sprintf("%02d", s.hosts[0].Find(limit).Segment(key))
	for text := range whole {
		if k, _ := segment.ParseKey(text); k.Segment == wanted {
			return k.Writer
		}
	}
	s.t.Fatal("no node owns segment ", wanted)
	return 0
}

// withBucketsOf returns the stores without the buckets of other writers. It keeps only the newest
// copy of each segment of buckets.
func withBucketsOf(writer uint64, stores []contents) []contents {
	kept := contents{}
	for _, values := range stores {
		for text, v := range values {
			k, _ := segment.ParseKey(text)
			hasBuckets := isBucketSegment(k.Segment) && !strings.HasPrefix(k.Node, clockNode)
			if hasBuckets && k.Writer != writer {
				continue
			}
			if hasBuckets && k.Part < firstDelta { // no segment here needs several parts
				text = k.Segment
			}
			if v.Version > kept[text].Version {
				kept[text] = v
			}
		}
	}
	return []contents{kept}
}
