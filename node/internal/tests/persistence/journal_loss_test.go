package persistence

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/testnet/seeds"
)

func editFile(path string, change func([]byte) []byte) error {
	b, err := os.ReadFile(path)
	return errors.Join(err, os.WriteFile(path, change(b), 0o600))
}

func TestANodeReportsWhatItsJournalHasLost(t *testing.T) {
	seeds.SkipSlow(t)
	edit := func(change func([]byte) []byte) func(string) error {
		return func(path string) error { return editFile(path, change) }
	}
	// rollBack simulates running an older release. That release deletes the journal file after a
	// snapshot, and saves the clock file without the fields that it does not know.
	rollBack := func(path string) error {
		return errors.Join(os.Remove(path), editFile(filepath.Join(path, "..", "..", "clock"), func(b []byte) []byte {
			return bytes.ReplaceAll(b, []byte(`,"manifest":true`), nil)
		}))
	}
	for name, c := range map[string]struct {
		damage func(path string) error
		lost   string
	}{
		"flipped":      {edit(func(b []byte) []byte { b[len(b)/2] ^= 1; return b }), "1"},
		"emptied":      {edit(func([]byte) []byte { return nil }), "1"},
		"no directory": {func(path string) error { return os.RemoveAll(filepath.Dir(path)) }, "1"},
		"torn write":   {edit(func(b []byte) []byte { return append(b, b[4:20]...) }), "0"},
		"rollback":     {rollBack, "0"},
	} {
		t.Run(name, func(t *testing.T) {
			harness.WithoutSnapshots(t, 1, func(*config.Config) {}, func(t *testing.T, ms []*harness.Machine) {
				m := ms[0]
				restart := func(lost string) {
					t.Helper()
					m.Start()
					want := `openclaw_data_dropped_total{kind="journal",reason="invalid"} ` + lost
					if !strings.Contains(harness.NewOperator(m).Server().Page(), want) {
						t.Errorf("the metrics lack %s", want)
					}
					wantCommit(m, takeAndPack(m), durable.Receipt{Nodes: 1, Synced: true})
				}
				wantCommit(m, takeAndPack(m), durable.Receipt{Nodes: 1, Synced: true})
				time.Sleep(3 * time.Second)
				harness.Kill(m)
				if err := c.damage(journalFiles(m)[0]); err != nil {
					t.Fatal(err)
				}
				restart(c.lost)
				if err := m.Snapshot(t.Context()); err != nil {
					t.Fatal(err)
				}
				harness.Kill(m)
				restart("0")
			})
		})
	}
}
