package process_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func startBelow(t *testing.T, mib int) *process.Node {
	return process.Start(t, process.Options{Config: floodConfig, Flags: []string{"--max-memory", fmt.Sprint(mib << 20)}})
}

// transferFile has no timeout, unlike Node.Do.
func transferFile(t *testing.T, n *process.Node, method, path string, file []byte) (int, []byte) {
	r, err := http.NewRequestWithContext(t.Context(), method, "http://"+n.HTTP+path, bytes.NewReader(file))
	if err != nil {
		t.Fatal(err)
	}
	r.Header.Set("Authorization", "Bearer "+n.Token())
	res, err := http.DefaultClient.Do(r)
	if err != nil {
		t.Fatal(err)
	}
	defer res.Body.Close()
	body, err := io.ReadAll(res.Body)
	if err != nil {
		t.Fatal(err)
	}
	return res.StatusCode, body
}

// uploadAsAdvised sends a file to ever larger nodes, as their errors advise. It repeats it on the
// node that accepts it, and returns that node.
func uploadAsAdvised(t *testing.T, path string, file []byte) *process.Node {
	for mib := 96; ; {
		n := startBelow(t, mib)
		status, body := transferFile(t, n, "POST", path, file)
		checkPeak(t, n, fmt.Sprintf("after %d for %d MiB to %s, with a limit of %d MiB", status, len(file)>>20, path, mib), mib<<20)
		if advice := regexp.MustCompile(`by (\d+) MiB`).FindSubmatch(body); advice != nil {
			more, _ := strconv.Atoi(string(advice[1]))
			mib += more
			continue
		}
		if again, reason := transferFile(t, n, "POST", path, file); status != http.StatusOK || again != http.StatusOK {
			t.Fatalf("%s, and then %s", body, reason)
		}
		checkPeak(t, n, "after a repetition", mib<<20)
		return n
	}
}

func TestTheBackupOfAFullNodeFitsIntoOneOfTheSameSize(t *testing.T) {
	tier.Full(t)
	for _, mib := range []int{128, 256} {
		for _, limit := range floodLimits {
			for _, keyBytes := range []int{16, 212} {
				t.Run(fmt.Sprintf("%dMiB/%s/%d", mib, limit, keyBytes), func(t *testing.T) { floodAndRestore(t, mib<<20, limit, keyBytes) })
			}
		}
	}
}

func floodAndRestore(t *testing.T, memory int, limit string, keyBytes int) {
	full := startWithMemory(t, process.Options{}, memory)
	sendKeys(t, full, 0, memory/2/(150+keyBytes), keyBytes, limit)
	full.Eventually(time.Minute, "is full", func() bool { return full.Metric("openclaw_memory_full") == 1 })
	full.Eventually(time.Minute, "takes a snapshot", full.Snapshot)
	_, file := transferFile(t, full, "GET", "/-/backup", nil)
	checkPeak(t, full, fmt.Sprintf("after a backup of %.0f buckets in %d bytes", liveKeys(full, limit), len(file)), memory)
	full.Kill()

	standby := startWithMemory(t, process.Options{}, memory)
	for _, path := range []string{"/-/restore", "/-/restore?merge=true"} {
		if status, body := transferFile(t, standby, "POST", path, file); status != http.StatusOK {
			t.Fatalf("%s: %s", path, body)
		}
		checkPeak(t, standby, "after "+path, memory)
		if tokens := standby.Tokens(limit, fmt.Sprintf("%0*d", keyBytes, 0)); tokens != 999 {
			t.Errorf("the first key has %v tokens, want 999", tokens)
		}
	}
}

func TestImportsAndRestoresStayBelowTheLimitThatTheyAskFor(t *testing.T) {
	tier.Full(t)
	restore := func(t *testing.T, from *process.Node) {
		_, file := transferFile(t, from, "GET", "/-/backup", nil)
		uploadAsAdvised(t, "/-/restore?merge=true", file)
	}
	for _, c := range []struct {
		name, path, header, row string
		rows                    int
	}{
		{"subjects", "/-/ratings", "subject,rater,vote", "product-%08d,user-%d,1", 250_000},
		{"votes", "/-/ratings", "subject,rater,vote", "product-%08[2]d,user-%[1]d,1", 1_000_000},
		{"plans", "/-/plans", "org,plan", "customer%08[1]d,pro", 250_000},
		{"long IDs", "/-/plans", "org,plan,quota", "customer%028d,pro,1%d", 250_000},
		{"notes", "/-/plans", "org,plan,blocked,quota", "customer%092[1]d,pro,note %0160[1]d,1%[2]d", 100_000},
		{"overrides", "/-/plans", "org,rate,quota", "customer%08d,5,%d", 100_000},
	} {
		t.Run(c.name, func(t *testing.T) {
			file := []byte(c.header)
			for i := range c.rows {
				file = fmt.Appendf(file, "\n"+c.row, i, i%10_000)
			}
			restore(t, uploadAsAdvised(t, c.path, file))
		})
	}
	t.Run("buckets", func(t *testing.T) {
		n := startBelow(t, 1024)
		pipeline(t, n, 500_000, func(i int) (string, string) { return fmt.Sprintf("/v1/take/quota/customer%08d", i), "" })
		restore(t, n)
	})
}
