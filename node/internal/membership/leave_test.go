package membership

import (
	"log/slog"
	"strings"
	"testing"
)

func TestStayingIsAWarningOnlyWhileOthersRun(t *testing.T) {
	for reachable, want := range map[int]string{1: "level=INFO", 2: "level=WARN"} {
		var out strings.Builder
		logStaying(slog.New(slog.NewTextHandler(&out, nil)), reachable)
		if !strings.Contains(out.String(), want) {
			t.Errorf("with %d reachable members, got %q, want %s", reachable, out.String(), want)
		}
	}
}
