package main

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"strings"
	"testing"
)

// The command lines of testdata/released.txt keep their meaning: the request that they send, and their exit status. The file also
// records their messages. After a change of wording, record it again from a directory with the new programs, and review the diff:
//
//	RELEASED=DIR go test -run TestReleasedCommandLines ./cmd/openclaw-edge
func TestReleasedCommandLines(t *testing.T) {
	if testing.Short() {
		t.Skip("short: it starts the program again and again")
	}
	const file = "testdata/released.txt"
	recorded, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	// This node answers with what it was asked.
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		json.NewEncoder(w).Encode(map[string]string{"detail": r.Method + " " + r.RequestURI})
	}))
	defer node.Close()
	t.Setenv("OPENCLAW_ADDR", node.URL)
	t.Setenv("COLUMNS", "80")
	released := os.Getenv("RELEASED")
	t.Setenv("PATH", released+":"+os.Getenv("PATH"))

	head, cases, _ := strings.Cut(string(recorded), "\n$ ")
	answers := head + "\n"
	for c := range strings.SplitSeq(cases, "\n$ ") {
		line, want, _ := strings.Cut(c, "\n")
		cmd := exec.CommandContext(t.Context(), "sh", "-c", line+"\nstatus=$?; [ $status = 0 ] || echo exit $status")
		cmd.Dir = t.TempDir()
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatal(err)
		}
		got := strings.ReplaceAll(string(out), node.URL, "http://NODE")
		answers += "$ " + line + "\n" + got
		if want = strings.TrimSuffix(want, "\n") + "\n"; got != want && released == "" {
			t.Errorf("%s\n%s\nwant:\n%s", line, got, want)
		}
	}
	if released != "" {
		if err := os.WriteFile(file, []byte(answers), 0o644); err != nil {
			t.Fatal(err)
		}
	}
}
