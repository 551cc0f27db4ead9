package release_test

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/tier"
)

func TestRollbackGuideSaysToRemoveTheWebhook(t *testing.T) {
	tier.Integration(t)
	const limits = "limits: [{name: daily, capacity: 5, window: day}]\n"
	file := filepath.Join(t.TempDir(), "edge.yaml")
	for webhook, accepted := range map[string]bool{"": true, "webhook: {url: 'https://billing.example/', secret_env: WEBHOOK_SECRET}": false} {
		if err := os.WriteFile(file, []byte(limits+webhook), 0o600); err != nil {
			t.Fatal(err)
		}
		if out, err := exec.CommandContext(t.Context(), released.Binary(t, thirdRelease), "check", file).CombinedOutput(); (err == nil) != accepted {
			t.Errorf("%s checks a config with %q: %v %s", thirdRelease, webhook, err, out)
		}
	}
	if _, steps, _ := strings.Cut(readFile(t, "../../cmd/openclaw-edge/UPGRADING.md"), "## Roll back"); !strings.Contains(steps, "`webhook:`") {
		t.Error("the steps of a rollback do not mention webhook")
	}
}
