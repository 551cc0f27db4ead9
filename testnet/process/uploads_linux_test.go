package process_test

import (
	"bytes"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"strconv"
	"testing"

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

// uploadAsAdvised sends a file to ever larger nodes, as their errors advise. It repeats it on the node that accepts it, and returns that node.
func uploadAsAdvised(t *testing.T, path string, file []byte) *process.Node {
	for mib := 176; ; { // below about 150 MiB, garbage and the mapped executable alone can reach the limit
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
