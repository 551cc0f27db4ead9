package cost

import (
	"fmt"
	"maps"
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
	return Config{Limits: file.Limits, Seed: 1, Bubble: func(f func()) { synctest.Test(t, func(*testing.T) { f() }) }}
}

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

// The expected figures come from the requests and the manual alone: each side of a partition spends what was left, and the minority gets none
// of a new window.
func TestFiguresOfAQuotaInAPartition(t *testing.T) {
	cfg := configOf(t, "{name: minute, capacity: 15, window: minute}")
	var lawful, denied int
	seconds := make(map[int]bool)
	for _, r := range newLoad(cfg.Limits, cfg.Seed).targets[0].requests {
		if r.heavy {
			continue
		}
		lawful++
		if r.region == 0 && r.at >= time.Minute && r.at < faultEnd {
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
	want := doubleSpending(newLoad(cfg.Limits, cfg.Seed).targets[0].requests, 15)
	if got.Excess != want || !got.Unpaid {
		t.Errorf("excess %d, unpaid %v; want %d, unpaid", got.Excess, got.Unpaid, want)
	}
}

// doubleSpending returns what the two sides of the partition give the heavy key in the first window, beyond the capacity.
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

// follow applies the advice that concerns one limit.
var follow = map[string]func(*crdt.Definition){
	"strict: true":           func(d *crdt.Definition) { d.Strict, d.Policy = true, crdt.Quorum; d.Backup = nil },
	"removing strict":        func(d *crdt.Definition) { d.Strict = false },
	"on_partition: quorum":   func(d *crdt.Definition) { d.Policy = crdt.Quorum },
	"on_partition: open":     func(d *crdt.Definition) { d.Policy = crdt.Open },
	"removing backup":        func(d *crdt.Definition) { d.Backup = nil },
	"a new or larger backup": func(d *crdt.Definition) { d.Backup = &crdt.Backup{Capacity: d.Capacity, Rate: d.Rate} },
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
	given := make(map[string]bool)
	for _, setting := range append(slices.Sorted(maps.Keys(follow)), "a shorter gossip.lease") {
		changed, sections := followed(cfg, before, setting)
		for i, after := range mustMeasure(t, changed, played).Sections {
			for j, was := range sections[i].Rows {
				at := slices.IndexFunc(was.Advice, func(a Advice) bool { return a.Setting == setting })
				if at < 0 {
					continue
				}
				effect, now := was.Advice[at].Effect, after.Rows[j]
				given[effect] = true
				lower := now.Denied < was.Denied
				if strings.Contains(effect, "s the excess") {
					lower = now.Excess < was.Excess
				}
				change := fmt.Sprintf("%s, %s, %s: excess %d to %d, denied %d to %d", after.Name, was.Fault, setting, was.Excess, now.Excess, was.Denied, now.Denied)
				t.Log(change)
				if !lower {
					t.Errorf("no better: %s", change)
				}
			}
		}
	}
	for _, r := range remedies {
		if !given[r.effect] {
			t.Errorf("never advised: %s %s", r.setting, r.effect)
		}
	}
}

// followed returns a config of the limits that got some advice, with that advice applied, and their sections of the report.
func followed(cfg Config, report *Report, setting string) (changed Config, sections []Section) {
	changed = cfg
	changed.Limits = nil
	change, ofLimit := follow[setting]
	if !ofLimit {
		changed.Tune = func(c *config.Config) { c.Lease = time.Second }
	}
	for i, s := range report.Sections {
		if !slices.ContainsFunc(s.Advice(), func(a Advice) bool { return a.Setting == setting }) {
			continue
		}
		d := cfg.Limits[i]
		if ofLimit {
			change(&d)
		}
		changed.Limits = append(changed.Limits, d)
		sections = append(sections, s)
	}
	return changed, sections
}

func TestNamesStayTextInThePage(t *testing.T) {
	const name = "<img src=x>"
	report := Report{File: name + ".yaml", NotMeasured: []string{name}, Sections: []Section{{name, name, name, []string{name}, []Row{{Excess: 2}}}}}
	path, err := report.Write(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(path)
	if err != nil || strings.Contains(string(page), name) || !strings.Contains(string(page), "&lt;img") {
		t.Errorf("%v: %s", err, page)
	}
}

// Every block of the manual that loads and has limits is a complete config. Below the full tier, a sample meets one fault.
func TestConfigsOfTheManual(t *testing.T) {
	pages, err := filepath.Glob("../../../openclaw-edge/docs/*/*.md")
	top, _ := filepath.Glob("../../../openclaw-edge/docs/*.md")
	if err != nil || len(pages) == 0 {
		t.Fatalf("no pages: %v", err)
	}
	for _, page := range append(top, pages...) {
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
	for _, s := range mustMeasure(t, cfg, played).Sections {
		for _, row := range s.Rows {
			if row.Lawful == 0 || strings.HasSuffix(s.Kind, "strict") && row.Excess > 0 {
				t.Errorf("%s: %+v", s.Name, row)
			}
		}
	}
}
