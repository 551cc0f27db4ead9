package history

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

func counting(t *testing.T, amount string) *crdt.Set {
	t.Helper()
	set, err := crdt.NewSet(0, 1, []crdt.Definition{{Name: "a", Capacity: crdt.Token, Window: crdt.Day, MaxBuckets: 1, Settings: crdt.Settings{Amount: amount}}})
	if err != nil {
		t.Fatal(err)
	}
	return set
}

// machine keeps its data directory, its clock and its log across runs.
type machine struct {
	path   string
	second int64
	log    bytes.Buffer
	last   *History
}

func newMachine(t *testing.T) *machine { return &machine{path: filepath.Join(t.TempDir(), "limits")} }

func (m *machine) start(file *crdt.Set) *History {
	if m.last != nil {
		m.last.Save()
	}
	m.log.Reset()
	h := New(slog.New(slog.NewTextHandler(&m.log, nil)), func() time.Time { return time.Unix(m.second, 0) })
	h.Applied(file)
	h.Open(m.path)
	m.last = h
	return h
}

func TestAStartComparesWithThePreviousRun(t *testing.T) {
	m := newMachine(t)
	m.start(counting(t, "usd")).Begin()

	h := m.start(counting(t, "outdated"))
	h.Applied(counting(t, "newer"))
	h.Applied(counting(t, "usd"))
	h.Begin()
	if m.log.Len() > 0 {
		t.Errorf("the cluster's limits replaced the file during the start, and the log has %s", &m.log)
	}

	m.start(counting(t, "cents")).Begin()
	if log := m.log.String(); !strings.Contains(log, `WARN msg="config: limit a: counts changes from usd to cents`) {
		t.Errorf("log: %s", log)
	}
}

func TestAmountsAreKnownByTimeAcrossRestarts(t *testing.T) {
	m := newMachine(t)
	h := m.start(counting(t, "first"))
	h.Begin()
	m.second = 10
	h.Applied(counting(t, "second"))
	m.second = 20
	h = m.start(counting(t, "third"))
	check := func(when string) {
		for second, want := range map[int64]string{9: "first", 10: "first second", 11: "second", 21: ""} {
			var got []string
			for _, s := range h.CountedAt("a", second) {
				got = append(got, s.Amount)
			}
			if strings.Join(got, " ") != want {
				t.Errorf("%s, second %d: %q, want %q", when, second, got, want)
			}
		}
	}
	check("while the node starts")
	h.Begin()
	check("after the start")
	m.second = 30
	h = m.start(counting(t, "third"))
	check("after another restart")
}

// golden is a set with one limit that counts cents, and counted usd until second 10.
const golden = `{"set":"kwMBkZ6hYc0D6JIAAAOgAAABwKCQAACsY291bnRzPWNlbnRz","before":"kwMBkZ6hYc0D6JIAAAOgAAABwKCQAACqY291bnRzPXVzZA==","retired":[{"limit":"a","counts":"usd","until":10}]}`

func TestFileFormat(t *testing.T) {
	m := newMachine(t)
	if err := os.WriteFile(m.path, []byte("damaged"), 0o600); err != nil {
		t.Fatal(err)
	}
	h := m.start(counting(t, "usd"))
	h.Begin()
	if !strings.Contains(m.log.String(), "cannot read the limits of the previous run") {
		t.Errorf("log: %s", &m.log)
	}
	m.second = 10
	h.Applied(counting(t, "cents"))
	h.Save()
	if raw, err := os.ReadFile(m.path); string(raw) != golden {
		t.Errorf("%s, %v", raw, err)
	}
}

func FuzzDecode(f *testing.F) {
	f.Add([]byte(golden))
	f.Fuzz(func(t *testing.T, raw []byte) {
		if set, _, err := decode(raw); (set == nil) == (err == nil) {
			t.Errorf("%v, %v", set, err)
		}
	})
}
