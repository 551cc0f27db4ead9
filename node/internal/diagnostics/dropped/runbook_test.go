package dropped

import (
	"os"
	"strings"
	"testing"
)

func TestTheRunbookExplainsEveryCause(t *testing.T) {
	runbook, err := os.ReadFile("../../../../alerts/RUNBOOK.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range causes {
		if row := "\n| `" + c.Kind + "` | `" + c.Reason + "` | "; !strings.Contains(string(runbook), row) {
			t.Errorf("alerts/RUNBOOK.md has no row for kind %s, reason %s", c.Kind, c.Reason)
		}
	}
}
