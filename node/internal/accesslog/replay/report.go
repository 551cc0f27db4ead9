package replay

import (
	"cmp"
	"fmt"
	"math/bits"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/accesslog"
)

// Report is the result of a replay.
type Report struct {
	Lines   int           `json:"lines"`
	Skipped int           `json:"skipped"` // lines without a request
	Late    int           `json:"late"`    // requests that were too far out of order to be played
	Limits  []LimitReport `json:"limits"`
	Group   *GroupReport  `json:"group,omitempty"` // nil unless Options.Limit names a group

	Formats      []string `json:"-"` // the formats that were detected, each after the name of its log
	SkippedLines []string `json:"-"` // the first three skipped lines, with file name and line number, redacted for printing
	Warnings     []string `json:"-"`
}

// GroupReport is what the limits of a group would have done together. A request that several limits
// deny counts once.
type GroupReport struct {
	Name     string `json:"name"`
	Requests int    `json:"requests"` // the number of requests that at least one limit decided
	Denied   int    `json:"denied"`
}

// LimitReport is what one limit would have done.
type LimitReport struct {
	Limit      string      `json:"limit"`
	Requests   int         `json:"requests"` // the number of requests that the limit decided
	Denied     int         `json:"denied"`
	Unknown    int         `json:"unknown"` // additional requests that could not be decided, because the log lacks an attribute
	Keys       int         `json:"keys"`    // the number of distinct keys, excluding exempt ones
	DeniedKeys int         `json:"denied_keys"`
	Needed     Needed      `json:"needed"`
	Top        []DeniedKey `json:"top"`

	// BannedKeys is the number of keys that used up a limit with count_when, even if they sent no
	// further request. It is nil for other limits.
	BannedKeys *int `json:"banned_keys,omitempty"`

	// Suggested is a capacity that suits nearly all keys. It is zero if there are no keys, and for
	// a limit with count_when.
	Suggested int64 `json:"suggested,omitempty"`
}

// Needed summarizes, as nearest-rank percentiles over all keys, the smallest capacity with which a
// key would never have been denied. It is zero if there are no keys.
type Needed struct {
	P50 int64 `json:"p50"`
	P99 int64 `json:"p99"`
	Max int64 `json:"max"`

	// Histogram counts the keys that need a capacity of 1, 2, 3 to 4, 5 to 8, and so on.
	Histogram []int `json:"-"`
}

// DeniedKey is a key as a node shows it, with its secret parts hashed.
type DeniedKey struct {
	Key    string `json:"key"`
	Denied int    `json:"denied"`
}

const maxSkippedLines = 3

// newReport returns a report with the counts of the logs.
func newReport(logs []*accesslog.Log, secrets redactor) *Report {
	r := &Report{}
	for _, log := range logs {
		r.Lines += log.Lines
		r.Skipped += log.Skipped
		r.Late += log.Late
		for _, format := range log.Stream.Formats() {
			r.Formats = append(r.Formats, log.Name+": "+format)
		}
		for _, s := range log.Samples {
			line := fmt.Sprintf("%s:%d: %s", log.Name, s.Number, s.Reason)
			if text := secrets.redact(s.Text); text != "" {
				line += ": " + text
			}
			r.SkippedLines = append(r.SkippedLines, line)
		}
	}
	r.SkippedLines = r.SkippedLines[:min(len(r.SkippedLines), maxSkippedLines)]
	return r
}

// tally counts what one limit does.
type tally struct {
	limit                         *crdt.Definition
	conditionNeeds, decisionNeeds []need

	isCompanion bool   // the limit is played only for the sake of a ban, and is not reported
	skipped     string // why the current request is unknown, or ""

	requests, denied int
	preflights       int            // the requests with the method OPTIONS
	unknown          map[string]int // the number of requests that could not be decided, by reason
	keys             map[string]*keyTally
}

type keyTally struct {
	denied   int
	needed   int64
	isBanned bool
}

// newTally returns an empty tally for a limit, and adds the attributes that the limit reads to wanted.
func newTally(d *crdt.Definition, wanted *accesslog.Config) *tally {
	return &tally{
		limit: d, conditionNeeds: conditionNeeds(d, wanted), decisionNeeds: decisionNeeds(d, wanted),
		unknown: map[string]int{}, keys: map[string]*keyTally{},
	}
}

func (t *tally) getOrCreate(key string) *keyTally {
	k := t.keys[key]
	if k == nil {
		k = &keyTally{}
		t.keys[strings.Clone(key)] = k
	}
	return k
}

// deniedKeys returns the keys that were denied or banned, the most denied first.
func (t *tally) deniedKeys() []DeniedKey {
	all := []DeniedKey{}
	for key, k := range t.keys {
		if k.denied > 0 || k.isBanned {
			all = append(all, DeniedKey{key, k.denied})
		}
	}
	slices.SortFunc(all, func(a, b DeniedKey) int { return cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(a.Key, b.Key)) })
	return all
}

func (t *tally) report(top int) LimitReport {
	listed := t.deniedKeys()
	r := LimitReport{Limit: t.limit.Name, Requests: t.requests, Denied: t.denied, Keys: len(t.keys), Top: listed[:min(len(listed), max(0, top))]}
	for _, count := range t.unknown {
		r.Unknown += count
	}
	needs := make([]int64, 0, len(t.keys))
	for _, k := range t.keys {
		needs = append(needs, k.needed)
		r.DeniedKeys += min(1, k.denied)
	}
	slices.Sort(needs)
	r.Needed = summarize(needs)
	if t.limit.CountWhen == nil {
		r.Suggested = suggest(needs)
	} else {
		banned := len(listed)
		r.BannedKeys = &banned
	}
	return r
}

// percentile returns a nearest-rank percentile, or 0 for an empty list.
func percentile(sorted []int64, p int) int64 {
	if len(sorted) == 0 {
		return 0
	}
	return sorted[(p*len(sorted)+99)/100-1]
}

func summarize(sorted []int64) Needed {
	if len(sorted) == 0 {
		return Needed{}
	}
	bin := func(needed int64) int { return bits.Len64(uint64(needed - 1)) }
	n := Needed{P50: percentile(sorted, 50), P99: percentile(sorted, 99), Max: percentile(sorted, 100)}
	n.Histogram = make([]int, bin(n.Max)+1)
	for _, needed := range sorted {
		n.Histogram[bin(needed)]++
	}
	return n
}

const (
	crawlerNeed = 3 // the most that a crawler needs if it spreads its requests over many addresses
	minVisitors = 5 // fewer keys are taken for outliers
)

// suggest returns a capacity that suits 99% of all keys. Crawlers can outnumber visitors a
// hundredfold, so it also suits 90% of the keys that need more than a crawler.
func suggest(sorted []int64) int64 {
	capacity := percentile(sorted, 99)
	for need := int64(1); need <= crawlerNeed; need++ {
		first, _ := slices.BinarySearch(sorted, need+1)
		if visitors := sorted[first:]; len(visitors) >= minVisitors {
			capacity = max(capacity, percentile(visitors, 90))
		}
	}
	return capacity
}
