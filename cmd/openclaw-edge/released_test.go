package main

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

// The command lines of testdata/released.txt keep their meaning: the requests that they send, their
// JSON output and their exit status. Help and error messages may be reworded, as long as they name
// the same flags and values.
func TestReleasedCommandLines(t *testing.T) {
	tier.Integration(t)
	recorded, err := os.ReadFile("testdata/released.txt")
	if err != nil {
		t.Fatal(err)
	}
	requests := make(chan string, 100)
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		request := r.Method + " " + r.RequestURI
		requests <- request
		w.WriteHeader(http.StatusInternalServerError)
		json.NewEncoder(w).Encode(map[string]string{"detail": request})
	}))
	defer node.Close()
	t.Setenv("OPENCLAW_ADDR", node.URL)
	t.Setenv("COLUMNS", "80")

	for _, c := range strings.Split(string(recorded), "\n$ ")[1:] {
		line, expected, _ := strings.Cut(c, "\n")
		var stdout, stderr strings.Builder
		cmd := exec.CommandContext(t.Context(), "sh", "-c", line)
		cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), &stdout, &stderr
		if err := cmd.Run(); err != nil && cmd.ProcessState == nil {
			t.Fatal(err)
		}
		output := stdout.String() + stderr.String()

		var got, want strings.Builder
		for len(requests) > 0 {
			fmt.Fprintln(&got, "request", <-requests)
		}
		for l := range strings.Lines(stdout.String()) {
			if strings.HasPrefix(l, "{") {
				got.WriteString(l)
			}
		}
		if status := cmd.ProcessState.ExitCode(); status != 0 {
			fmt.Fprintln(&got, "exit", status)
		}
		for l := range strings.Lines(expected) {
			l = strings.TrimSuffix(l, "\n")
			if text, ok := strings.CutPrefix(l, "mentions "); !ok {
				fmt.Fprintln(&want, l)
			} else if !strings.Contains(output, text) {
				t.Errorf("%s\ndoes not mention %s:\n%s", line, text, output)
			}
		}
		if got.String() != want.String() {
			t.Errorf("%s\n%swant:\n%soutput:\n%s", line, &got, &want, output)
		}
	}
}
