package cost

import (
	"cmp"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/tier"
)

func configOf(t *testing.T, limits ...string) Config {
	t.Helper()
	t.Setenv("TMPDIR", nodetest.Disk(t))
	path := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(path, []byte("limits:\n  - "+strings.Join(limits, "\n  - ")+"\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	file, _, err := config.ReadWithoutSecrets(path)
	if err != nil {
		t.Fatal(err)
	}
	return Config{File: path, Limits: file.Limits, Seed: 1, FaultDuration: time.Minute, Bubble: func(f func()) { synctest.Test(t, func(*testing.T) { f() }) }}
}

// faults are those of configOf.
var faults = faultsOf(time.Minute)

func only(names ...string) []fault {
	return slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return !slices.Contains(names, f.Name) })
}

func mustMeasure(t *testing.T, cfg Config, faults []fault) *Report {
	t.Helper()
	report, err := measure(t.Context(), cfg, faults)
	if err != nil {
		t.Fatal(err)
	}
	return report
}

// The expected figures come from the requests and the manual alone: each side of a partition spends
// what was left, and the minority gets none of a new window.
func TestFiguresOfAQuotaInAPartition(t *testing.T) {
	cfg := configOf(t, "{name: minute, capacity: 15, window: minute}")
	var lawful, denied int
	seconds := make(map[int]bool)
	for _, r := range newLoad(cfg).targets[0].requests {
		if r.heavy {
			continue
		}
		lawful++
		if r.region == 0 && r.at >= time.Minute && r.at < faultStart+cfg.FaultDuration {
			denied++
			seconds[int(r.at.Seconds())] = true
		}
	}
	got := mustMeasure(t, cfg, only(partition)).Sections[0].Rows[0]
	if got.Lawful != lawful {
		t.Errorf("%d lawful requests, want %d", got.Lawful, lawful)
	}
	// The minority needs up to 2 s to notice the repair, and gets one request per second.
	if got.Denied < denied || got.Denied > denied+2 || got.DeniedFor-len(seconds) != got.Denied-denied {
		t.Errorf("denied %d for %d s, want %d for %d s", got.Denied, got.DeniedFor, denied, len(seconds))
	}
	want := doubleSpending(newLoad(cfg).targets[0].requests, 15)
	if got.Excess != want || !got.Unpaid {
		t.Errorf("excess %d, unpaid %v; want %d, unpaid", got.Excess, got.Unpaid, want)
	}
}

// doubleSpending returns what the two sides of the partition give the heavy key in the first
// window, beyond the capacity.
func doubleSpending(requests []request, capacity int64) int64 {
	asked := make(map[bool]int64)
	for _, r := range requests {
		if r.heavy && r.at < time.Minute {
			asked[r.region == 0]++
		}
	}
	return min(asked[true], capacity) + min(asked[false], capacity) - capacity
}

func TestStrictLimitsHaveNoExcess(t *testing.T) {
	cfg := configOf(t,
		"{name: tight, capacity: 1, refill_rate: 1, strict: true}",
		"{name: lockout, capacity: 10, refill_rate: 1, lockout: 20s, strict: true}",
		"{name: quota, capacity: 20, window: minute, strict: true}",
		"{name: sliding, capacity: 5, window: 10s, sliding: true, strict: true}",
		"{name: slots, capacity: 2, in_flight: true, strict: true}")
	played := only(partition)
	if tier.IsFull(t) {
		played = faults
	}
	for _, s := range mustMeasure(t, cfg, played).Sections {
		for _, row := range s.Rows {
			if row.Excess != 0 || row.Fault == partition && row.DeniedFor < 55 {
				t.Errorf("%s: %+v", s.Name, row)
			}
		}
	}
}

// The expected figures come from the requests and the manual alone. The minority has 3 s of reduced
// refill, and then each of its keys gets what is left in its bucket. The default capacity would be
// used up by the first request.
func TestFiguresOfAPlanInAPartition(t *testing.T) {
	cfg := configOf(t, "{name: api, capacity: 1, refill_rate: 1/h}\nplans: {pro: {api: {capacity: 4, refill_rate: 15/m}}}")
	cfg.FaultDuration = 40 * time.Second
	section := mustMeasure(t, cfg, faultsOf(cfg.FaultDuration)[1:2]).Sections[1]

	const capacity, perSecond = 4.0, 0.25
	refilled := func(at time.Duration) float64 { // tokens since the start of the run
		full := min(at, faultStart+600*time.Millisecond)
		third := min(at, faultStart+3*time.Second) - full
		return perSecond * (full + third/3).Seconds()
	}
	var want tally
	var onset time.Duration
	fullAt := make(map[string]float64) // by key: the value of refilled at which its bucket is full
	for _, r := range section.target.requests {
		if r.heavy || r.region != 0 || r.at >= faultStart+cfg.FaultDuration {
			continue
		}
		used := max(fullAt[r.key]-refilled(r.at), 0)
		if used+1 > capacity {
			want.denied++
			onset = cmp.Or(onset, r.at-faultStart)
			continue
		}
		fullAt[r.key] = refilled(r.at) + used + 1
		if r.at >= faultStart {
			want.allowed++
		}
	}
	got := section.Rows[0]
	if section.Name != "api, plan pro" || got.cutOff != want || got.DeniedAfter != onset || got.elsewhere.denied > 0 {
		t.Errorf("%s: %+v, want %+v after %v", section.Name, got, want, onset)
	}
	share := fmt.Sprintf("%.0f%%", math.Round(float64(want.denied)/float64(want.allowed+want.denied)*100))
	summary := fmt.Sprintf("Denials begin after %d s. The cut-off region loses %s of its requests.", onset/time.Second, share)
	if section.Summary() != summary {
		t.Fatalf("%q, want %q", section.Summary(), summary)
	}
	if panels := section.Chart.Panels; panels[0].Denied != want.denied || panels[1].Allowed != want.allowed+want.denied {
		t.Errorf("chart %+v, want %+v beside no denials", panels, want)
	}
}

func TestRatesAndWindowsAreSpelledAsInTheFile(t *testing.T) {
	cfg := configOf(t,
		"{name: sliding, capacity: 5, window: 1h, sliding: true}",
		"{name: quota, capacity: 5, window: 60s}",
		"{name: rate, capacity: 50, refill_rate: 600/m}\nplans: {a: {rate: 70}, b: {quota: 9, rate: {refill_rate: 5/15m}}, c: {rate: {refill_rate: 0.50}}}")
	var got []string
	for _, target := range newLoad(cfg).targets {
		got = append(got, strings.TrimSuffix(target.kind(readSpelling(cfg.File)), ", on_partition quorum"))
	}
	want := []string{"5 in any 1h", "5 per 60s", "9 per 60s", "capacity 50, refill_rate 600/m", "capacity 70, refill_rate 600/m",
		"capacity 50, refill_rate 5/15m", "capacity 50, refill_rate 0.50"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// withExcess returns a report in which each heavy key got some requests more than from one node.
func withExcess(cfg Config, requests int) *Report {
	report := &Report{}
	for _, t := range newLoad(cfg).targets {
		reference, cluster := make([]outcome, len(t.requests)), make([]outcome, len(t.requests))
		left := requests
		for i, r := range t.requests {
			if r.heavy && left > 0 {
				cluster[i] = outcome{allowed: true, at: r.at}
				left--
			}
		}
		s := t.section(reference, spelling{})
		s.add(comparison{t, only(partition)[0], reference, cluster})
		report.Sections = append(report.Sections, s)
	}
	report.Advice = advise(report.Sections)
	return report
}

func TestExcessOfOneRequestGetsNoAdvice(t *testing.T) {
	cfg := configOf(t, "{name: large, capacity: 50000, window: day}", "{name: small, capacity: 5, window: day}")
	if advice := withExcess(cfg, 1).Advice; len(advice) != 0 {
		t.Errorf("one request: %+v", advice)
	}
	if advice := withExcess(cfg, 2).Advice; len(advice) != 1 || list(advice[0].Limits) != "large and small" {
		t.Errorf("two requests: %+v", advice)
	}
}

// The bucket of search lasts 75 s at 80% of its rate, so only a long fault shows its denials.
func TestVerdictPredictsTheEditedConfig(t *testing.T) {
	tier.Full(t)
	run := func(setting string) *Report {
		cfg := configOf(t, "{name: daily, capacity: 9, window: day}",
			"{name: tight, capacity: 5, refill_rate: 1"+setting+"}",
			"{name: search, capacity: 30, refill_rate: 1"+setting+"}\nplans: {pro: {search: 60}}")
		cfg.FaultDuration = 2 * time.Minute
		report, err := Measure(t.Context(), cfg)
		if err != nil {
			t.Fatal(err)
		}
		return report
	}
	before := run("")
	var worst []string
	for _, f := range before.Verdict().Worst {
		worst = append(worst, f.Name)
	}
	if !slices.Equal(worst, []string{"search, plan pro", "tight", "daily"}) {
		t.Errorf("the verdict names %q", worst)
	}
	advice := before.Recommended
	if advice == nil || list(advice.Limits) != "tight and search" || !strings.Contains(advice.Trial, "lost 0%") {
		t.Fatalf("recommended: %+v", advice)
	}
	if headline := run(", " + advice.Setting).Verdict().Headline; !strings.Contains(headline, "denies no customer") {
		t.Errorf("with %s: %s", advice.Setting, headline)
	}
}

func TestTheVerdictKeepsStrictLimits(t *testing.T) {
	tier.Full(t)
	cfg := configOf(t, "{name: roomy, capacity: unlimited}", "{name: login, capacity: 5, refill_rate: 1, strict: true}\ngroups: {site: [roomy, login]}")
	report, err := Measure(t.Context(), cfg)
	if err != nil {
		t.Fatal(err)
	}
	if notes := strings.Join(report.Verdict().Notes, " "); report.Recommended != nil || !strings.Contains(notes, `For "login" and "site", move the traffic`) {
		t.Errorf("recommended %+v, with the notes: %s", report.Recommended, notes)
	}
}

func TestAdviceLowersItsFigure(t *testing.T) {
	tier.Full(t)
	cfg := configOf(t,
		"{name: backed, capacity: 10, refill_rate: 2, backup: {capacity: 5, refill_rate: 30/m}}",
		"{name: open, capacity: 10, refill_rate: 1, on_partition: open}",
		"{name: share, capacity: 5, refill_rate: 2, on_partition: share}",
		"{name: slots, capacity: 5, in_flight: true}",
		"{name: tight, capacity: 2, refill_rate: 4}",
		"{name: strict, capacity: 20, window: day, strict: true}")
	played := only(partition, lostRegion)
	before := mustMeasure(t, cfg, played)
	if len(before.Advice) != len(remedies) {
		t.Errorf("%d of %d remedies were advised", len(before.Advice), len(remedies))
	}
	for _, a := range before.Advice {
		for _, after := range mustMeasure(t, followed(cfg, a), played).Sections {
			s := before.Sections[slices.IndexFunc(before.Sections, func(s *Section) bool { return s.Name == after.Name })]
			for j, was := range s.Rows {
				now := after.Rows[j]
				lower := now.Denied < was.Denied
				if strings.Contains(a.Effect, "s the excess") {
					lower = now.Excess < was.Excess
				}
				if a.helps(s.target, &was) && !lower {
					t.Errorf("%s, %s, %s: excess %d to %d, denied %d to %d", s.Name, was.Fault, a.Setting, was.Excess, now.Excess, was.Denied, now.Denied)
				}
			}
		}
	}
}

// followed returns a config of the limits that got some advice, with that advice applied.
func followed(cfg Config, a Advice) Config {
	change := a.follow
	switch a.Setting {
	case "a new or larger backup":
		change = func(d *crdt.Definition) { d.Backup = &crdt.Backup{Capacity: d.Capacity, Rate: d.Rate} }
	case "a shorter gossip.lease":
		change = func(*crdt.Definition) {}
		cfg.Tune = func(c *config.Config) { c.Lease = time.Second }
	}
	cfg.Limits = a.changed(cfg.Limits, change)
	return cfg
}

func TestNamesStayTextInThePage(t *testing.T) {
	const name = "<img src=x>"
	report := withExcess(configOf(t, "{name: api, capacity: 0, window: day}\nplans: {'"+name+"': {api: 5}, '"+name+"2': {api: 6}}"), 2)
	report.File, report.NotMeasured = name+".yaml", []string{name}
	report.Recommended = &recommendation{Advice{remedies[0], []string{name}}, name}
	for _, s := range report.Sections {
		s.Kind, s.Unit = name, name
		s.Notes = []string{name}
	}
	path, err := report.Write(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(path)
	if err != nil || strings.Contains(string(page), name) || !strings.Contains(string(page), "plan &lt;img") {
		t.Errorf("%v: %s", err, page)
	}
}

// Every block of the manual that loads and has limits is a complete config. Below the full tier, a
// sample meets one fault.
func TestConfigsOfTheManual(t *testing.T) {
	pages, err := filepath.Glob("../../../openclaw-edge/docs/*/*.md")
	top, _ := filepath.Glob("../../../openclaw-edge/docs/*.md")
	nested, _ := filepath.Glob("../../../openclaw-edge/docs/*/*/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, page := range slices.Concat(top, pages, nested) {
		text, err := os.ReadFile(page)
		if err != nil {
			t.Fatal(err)
		}
		for i, block := range regexp.MustCompile("(?ms)^```yaml\n(.*?)^```$").FindAllStringSubmatch(string(text), -1) {
			name := fmt.Sprintf("%s-%d", filepath.Base(page), i)
			sampled := tier.IsFull(t) || name == "llm-budgets.md-0"
			if sampled && regexp.MustCompile("(?m)^limits:").MatchString(block[1]) {
				t.Run(name, func(t *testing.T) { measureBlock(t, block[1]) })
			}
		}
	}
}

func measureBlock(t *testing.T, text string) {
	cfg := configOf(t, "{name: unused, capacity: 0}")
	path := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	file, _, err := config.ReadWithoutSecrets(path)
	if err != nil {
		t.Skipf("not complete: %v", err)
	}
	cfg.Limits = file.Limits
	played := only(crash)
	if tier.IsFull(t) {
		played = faults
	}
	report := mustMeasure(t, cfg, played)
	for _, a := range report.Advice {
		if _, err := crdt.NewSet(0, 1, followed(cfg, a).Limits); err != nil {
			t.Errorf("%s cannot be followed: %v", a.Setting, err)
		}
	}
	for _, s := range report.Sections {
		for _, row := range s.Rows {
			if row.Lawful == 0 || strings.HasSuffix(s.Kind, "strict") && row.Excess > 0 {
				t.Errorf("%s: %+v", s.Name, row)
			}
		}
	}
}
