package alerts

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/goccy/go-yaml"

	"github.com/openclaw/edge/testnet/tier"
)

// ruleFile is a rule file of Prometheus.
type ruleFile struct {
	Groups []ruleGroup `yaml:"groups" json:"groups"`
}

type ruleGroup struct {
	Name     string `yaml:"name" json:"name"`
	Interval string `yaml:"interval" json:"interval,omitempty"`
	Rules    []rule `yaml:"rules" json:"rules"`
}

type rule struct {
	Record      string            `yaml:"record" json:"record,omitempty"`
	Alert       string            `yaml:"alert" json:"alert,omitempty"`
	Expr        string            `yaml:"expr" json:"expr"`
	For         string            `yaml:"for" json:"for,omitempty"`
	KeepFiring  string            `yaml:"keep_firing_for" json:"keep_firing_for,omitempty"`
	Labels      map[string]string `yaml:"labels" json:"labels,omitempty"`
	Annotations map[string]string `yaml:"annotations" json:"annotations,omitempty"`
}

func (r *rule) name() string { return r.Alert + r.Record }

// rules are all rules, those of recording.yml first.
func rules(t *testing.T) (all []rule) {
	t.Helper()
	const shared = "rules/recording.yml"
	others := slices.DeleteFunc(glob(t, "rules/*.yml"), func(file string) bool { return file == shared })
	for _, file := range append([]string{shared}, others...) {
		var f ruleFile
		if err := yaml.UnmarshalWithOptions([]byte(read(t, file)), &f, yaml.Strict()); err != nil {
			t.Fatalf("%s: %v", file, err)
		}
		for _, g := range f.Groups {
			if !strings.HasPrefix(g.Name, "openclaw-") || g.Interval != "15s" {
				t.Errorf("%s: group %s at %q, want openclaw-… at 15s", file, g.Name, g.Interval)
			}
			all = append(all, g.Rules...)
		}
	}
	slices.SortStableFunc(all, func(a, b rule) int { return strings.Compare(a.Alert, b.Alert) }) // those without, first
	return all
}

func alerting(t *testing.T) []rule {
	return slices.DeleteFunc(rules(t), func(r rule) bool { return r.Alert == "" })
}

func glob(t *testing.T, pattern string) []string {
	t.Helper()
	files, err := filepath.Glob(pattern)
	if err != nil || len(files) == 0 {
		t.Fatalf("%s: nothing, %v", pattern, err)
	}
	return files
}

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func write(t *testing.T, file, text string) {
	t.Helper()
	if err := os.WriteFile(file, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
}

// run runs a program that has to succeed, and to say something.
func run(t *testing.T, says string, args ...string) {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), args[0], args[1:]...).CombinedOutput()
	if err != nil || !strings.Contains(string(out), says) {
		t.Errorf("%q: %v, want %q in\n%s", args, err, says, out)
	}
}

func TestRulesPassPromtool(t *testing.T) {
	promtool := tier.Tool(t, "promtool")
	run(t, "SUCCESS", append([]string{promtool, "check", "rules"}, glob(t, "rules/*.yml")...)...)
	passAll(t, promtool, ".")
}

// Since version 3, Prometheus leaves out a sample that is exactly as old as a range is long. Here ranges are a millisecond shorter: that
// gives the same in version 2.
func TestRulesHoldInPrometheus3(t *testing.T) {
	promtool, dir := tier.Tool(t, "promtool"), t.TempDir()
	for _, file := range slices.Concat(glob(t, "rules/*.yml"), glob(t, "tests/*_test.yml")) {
		text := regexp.MustCompile(`\[\d+[smhd]\]`).ReplaceAllStringFunc(read(t, file), func(text string) string {
			length, err := time.ParseDuration(strings.Replace(strings.Trim(text, "[]"), "1d", "24h", 1))
			if err != nil {
				t.Fatal(err)
			}
			return fmt.Sprintf("[%dms]", length.Milliseconds()-1)
		})
		if err := os.MkdirAll(filepath.Join(dir, filepath.Dir(file)), 0o700); err != nil {
			t.Fatal(err)
		}
		write(t, filepath.Join(dir, file), text)
	}
	passAll(t, promtool, dir)
}

// passAll runs the unit tests of the rules in a directory.
func passAll(t *testing.T, promtool, dir string) {
	for _, file := range glob(t, filepath.Join(dir, "tests/*_test.yml")) {
		t.Run(filepath.Base(file), func(t *testing.T) {
			t.Parallel()
			if out, err := testRules(t, promtool, file); err != nil || !strings.Contains(string(out), "SUCCESS") {
				t.Errorf("promtool: %v\n%s", err, out)
			}
		})
	}
}

// The Prometheus configuration in the manual is valid and finds the rules.
func TestDocumentedPrometheusConfigIsValid(t *testing.T) {
	promtool := tier.Tool(t, "promtool")
	m := regexp.MustCompile("(?ms)^```yaml\n(# prometheus.yml\n.*?)^```$").FindStringSubmatch(read(t, monitoringPage))
	here, err := os.Getwd()
	if m == nil || err != nil {
		t.Fatal(m, err)
	}
	file := filepath.Join(t.TempDir(), "prometheus.yml")
	write(t, file, strings.ReplaceAll(m[1], "alerts/rules", filepath.Join(here, "rules")))
	run(t, fmt.Sprintf("SUCCESS: %d rule files found", len(glob(t, "rules/*.yml"))), promtool, "check", "config", file)
}

var window = regexp.MustCompile(`\[(\w+)\]`)

// A promise is what an alert's windows and its for sum up to: it fires then at the latest, and
// sooner where a rate or an average is far beyond its threshold. Where the trouble is a level that has to be
// reached first, the age of a snapshot, the rule's comment says how long that takes by default.
func TestWindowAndForAreThePromise(t *testing.T) {
	reached := map[string]time.Duration{
		"OpenClawSnapshotTooOld": time.Minute, "OpenClawReconcileStale": 20 * time.Minute,
		"OpenClawAbsent":                     time.Minute,      // its day is memory, no delay
		"OpenClawMonitoringFailing":          5 * time.Minute,  // the same
		"OpenClawCertificateExpiring":        0,                // the window bridges scrapes that fail
		"OpenClawCertificateNotRenewed":      0,                // the same
		"OpenClawTokenBucketOverflowInUse":   0,                // any overflow begins it; the window only says when it ends
		"OpenClawStrictLimitFull":            0,                // the same
		"OpenClawReservationTableNearlyFull": 0,                // the same
		"OpenClawIdempotencyKeysNearlyFull":  0,                // the same
		"OpenClawDataDropped":                0,                // the same
		"OpenClawHandlerPanics":              0,                // the same
		"OpenClawJWTKeysStale":               16 * time.Minute, // its threshold, and a scrape
		"OpenClawRegionCutOff":               75 * time.Second, // the window of its recording rules
		"OpenClawMajorityLost":               75 * time.Second, // the same
		"OpenClawRegionLost":                 3 * time.Minute,  // the same
		"OpenClawMajorityAtRisk":             time.Minute,      // the same
		"OpenClawClusterSplit":               time.Minute,      // the same
		"OpenClawStoreFallbackFailing":       7 * time.Minute,  // a reconciliation, its retry, and a scrape
		"OpenClawNodeDown":                   time.Minute,      // the longer window only counts failed scrapes
		"OpenClawFailover":                   2 * time.Minute,  // the promise of the alert that it follows
		"OpenClawMostRequestsDenied":         2 * time.Minute,  // the window of its recording rules
		"OpenClawMostCallersRejected":        2 * time.Minute,  // its hour is memory, no delay
		"OpenClawTokenBucketEmpty":           30 * time.Second,
		"OpenClawTokenBucketRejectionSpike":  3 * time.Minute, // the window of its recording rules
	}
	for _, r := range alerting(t) {
		promised, want := duration(t, r.Annotations["promised"]), duration(t, r.For)
		longest, ok := reached[r.Alert]
		for _, m := range window.FindAllStringSubmatch(r.Expr, -1) {
			if !ok {
				longest = max(longest, duration(t, m[1]))
			}
		}
		if want += longest; promised != want {
			t.Errorf("%s promises %v; its window and for are %v", r.Alert, promised, want)
		}
	}
}

// duration reads Prometheus' format, which has days.
func duration(t *testing.T, text string) time.Duration {
	t.Helper()
	d, err := time.ParseDuration(strings.Replace(text, "1d", "24h", 1))
	if err != nil {
		t.Errorf("duration %q: %v", text, err)
	}
	return d
}

var withoutCluster = regexp.MustCompile(`group_left \(node, region(, namespace)?\)`)

// Who is woken reads the description first: which node, which bucket, which peer.
func TestEveryAlertSaysWhatItIsAbout(t *testing.T) {
	all := alerting(t)
	for _, r := range all {
		if !slices.Contains([]string{"critical", "warning", "none"}, r.Labels["severity"]) {
			t.Errorf("%s: severity %q", r.Alert, r.Labels["severity"])
		}
		said := r.Annotations["description"]
		if r.Annotations["summary"] == "" || said == "" || len(r.Annotations) != 4 {
			t.Errorf("%s: annotations %v", r.Alert, r.Annotations)
		}
		for label, from := range map[string]string{"node": "group_left (node", "bucket": "openclaw_token_bucket", "peer": "_lag_seconds"} {
			if strings.Contains(r.Expr, from) && !strings.Contains(said, "$labels."+label) {
				t.Errorf("%s: its description names no %s", r.Alert, label)
			}
		}
		if withoutCluster.MatchString(r.Expr) {
			t.Errorf("%s: without edge_cluster, two clusters of one job share its notifications", r.Alert)
		}
		if strings.Contains(r.Expr, "job=") {
			t.Errorf("%s: a hard-coded job", r.Alert)
		}
	}
	for _, name := range []string{"RefillLow", "RejectionSpike", "Empty"} {
		if !slices.ContainsFunc(all, func(r rule) bool { return r.Alert == "OpenClawTokenBucket"+name }) {
			t.Errorf("no OpenClawTokenBucket%s, which the alerting guide names", name)
		}
	}
}
