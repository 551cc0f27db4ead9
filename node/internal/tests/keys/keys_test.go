// Package keys tests that every front end builds the bucket keys of release 4ab249f. Keys are a
// stored format: one changed byte resets a customer's usage. Where the release's front ends
// disagree, the test records each result; that does not make it desirable.
//
// testdata/keys.golden is that release's output, and must not be recorded from later code. So this
// package uses only the release's public API. After adding a case, copy this directory into a
// checkout of the release, run this there, and copy the file back:
//
//	OPENCLAW_UPDATE=1 go test ./node/internal/tests/keys -run TestKeysAreThoseOfTheRelease
//
// testdata/corrected.golden replaces the lines on which the release misapplied a block or an
// exemption, or guessed whom a top-up was for. No key differs there, except that a Bearer
// credential ends at white space, that a key that lowercasing makes too long is hashed, that no key
// has bytes that are not UTF-8, and that the middleware can count by the config's keys.
package keys

import (
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/node/internal/caller"
	"github.com/openclaw/edge/testnet/tier"
)

const (
	golden    = "testdata/keys.golden"
	corrected = "testdata/corrected.golden"
)

const legend = `# The bucket keys of release 4ab249f. keys_test.go says how to record this file.
#
# A section is a limit. A line is: VALUES => RESULT; RESULT by CALLS; ...
# The first result is that of every call that the line does not name. KEY, NAMED, ENVOY, REQUEST and PARTS stand for all calls of a family, which
# frontends_test.go and envoy_test.go define. Only KEY and PARTS get the wrong number of values. (a){255} is 255 times a.
#
#   "alice"        the key of the bucket that was used, or the key that a function returned
#   400, ERR       rejected with this status, or with a Redis error
#   blocked        denied because of a block
#   none           accepted, and no bucket was used: the address is exempt, the call found none to read or refund, or it is Check
#   unsent         the protocol cannot carry the value
#   omitted        see omitted in cases_test.go
`

func TestKeysAreThoseOfTheRelease(t *testing.T) {
	tier.Full(t)
	if testing.Short() {
		t.Skip("takes a minute with the race detector; run go test without -short")
	}
	sections := make([]string, len(limits))
	var results atomic.Int64
	var wg sync.WaitGroup
	running := make(chan struct{}, 8) // more than t.Parallel allows on a small machine, as a node mostly waits
	for i, c := range limits {
		running <- struct{}{}
		wg.Go(func() {
			defer func() { <-running }()
			t.Run(strconv.Itoa(i), func(t *testing.T) { sections[i] = record(t, c, &results) })
		})
	}
	wg.Wait()
	if t.Failed() || slices.Contains(sections, "") {
		t.Fatal("not all limits were tested")
	}
	got := fmt.Sprintf("%s#\n# %d results\n%s", legend, results.Load(), strings.Join(sections, ""))
	if os.Getenv("OPENCLAW_UPDATE") == "1" {
		if err := os.WriteFile(golden, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
		return
	}
	want := readLines(t, golden)
	for _, line := range readLines(t, corrected) {
		number, text, _ := strings.Cut(line, ": ")
		if n, err := strconv.Atoi(number); err == nil {
			want[n-1] = text
		}
	}
	compare(t, strings.Split(got, "\n"), want)
}

func readLines(t *testing.T, file string) []string {
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return strings.Split(strings.ReplaceAll(string(text), "\r\n", "\n"), "\n")
}

func compare(t *testing.T, got, want []string) {
	if len(got) != len(want) {
		t.Fatalf("got %d lines, but %s has %d; if the cases have changed, record it from the release again", len(got), golden, len(want))
	}
	const shown = 20
	section, differences := "", 0
	for i := range want {
		if strings.HasPrefix(want[i], "== ") {
			section = want[i]
		}
		if got[i] == want[i] {
			continue
		}
		differences++
		if differences <= shown {
			t.Errorf("%s:%d %s\n got %s\nwant %s", golden, i+1, section, got[i], want[i])
		}
	}
	if differences > shown {
		t.Errorf("%d more lines differ", differences-shown)
	}
}

// record returns a limit's section of the golden file, and counts the results in it.
func record(t *testing.T, c limitCase, results *atomic.Int64) string {
	f := start(t, c)
	defer f.stop()
	var b strings.Builder
	fmt.Fprintf(&b, "\n== %s\n", c)
	spec := caller.ParseSpec(f.limit.Key)
	fmt.Fprintf(&b, "key %q, names %q, places %q, needs %q, api.AsGiven %v\n", f.limit.Key, f.names, f.places, spec.Needs(), isVerbatim(f.places))
	families := f.families()
	for _, values := range c.inputs(f.places) {
		var line groups
		for _, family := range families {
			if family.name != "KEY" && family.name != "PARTS" && len(values) != len(f.names) {
				continue // only a joined key can have the wrong number of parts; each Envoy call has its own number
			}
			var own groups
			for _, call := range family.calls {
				result := "omitted"
				if !f.omitted(call.name, join(values)) {
					result = f.observe(call.do(values))
				}
				if result != "omitted" && result != unsent {
					results.Add(1)
				}
				own.add(result, call.name, 1)
			}
			if len(own) == 1 {
				own[0].calls = []string{family.name}
			}
			for _, g := range own {
				line.add(g.result, strings.Join(g.calls, " "), g.count)
			}
		}
		fmt.Fprintf(&b, "%s => %s\n", quoteAll(values), line)
	}
	return b.String()
}

// groups collects the calls that have the same result, in the order of their first appearance.
type groups []group

type group struct {
	result string
	calls  []string
	count  int
}

func (gs *groups) add(result, calls string, count int) {
	i := slices.IndexFunc(*gs, func(g group) bool { return g.result == result })
	if i < 0 {
		i, *gs = len(*gs), append(*gs, group{result: result})
	}
	g := &(*gs)[i]
	g.calls, g.count = append(g.calls, calls), g.count+count
}

// String puts the most common result first, without its calls.
func (gs groups) String() string {
	common := slices.MaxFunc(gs, func(a, b group) int { return a.count - b.count }).result
	text := common
	for _, g := range gs {
		if g.result != common {
			text += "; " + g.result + " by " + strings.Join(g.calls, " ")
		}
	}
	return text
}

// quote is strconv.QuoteToASCII with long repetitions abbreviated. No information is lost.
func quote(text string) string {
	var b strings.Builder
	for text != "" {
		step, short := 1, text[:1]
		for size := 1; size <= min(3, len(text)); size++ {
			n := 1
			for strings.HasPrefix(text[n*size:], text[:size]) {
				n++
			}
			if n >= 10 {
				step, short = n*size, fmt.Sprintf("(%s){%d}", text[:size], n)
				break
			}
		}
		b.WriteString(short)
		text = text[step:]
	}
	return strconv.QuoteToASCII(b.String())
}

func quoteAll(texts []string) string {
	quoted := make([]string, len(texts))
	for i, text := range texts {
		quoted[i] = quote(text)
	}
	return "[" + strings.Join(quoted, " ") + "]"
}
