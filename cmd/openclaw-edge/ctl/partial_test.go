package ctl

import (
	"crypto/sha256"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

func TestPartialDataIsRequestedAndReported(t *testing.T) {
	t.Chdir(t.TempDir())
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set(api.HeaderPartial, "Redis has not been read")
		body := []byte("{}")
		if r.URL.Path == "/-/backup" {
			sum := sha256.Sum256(body)
			body = append(body, sum[:]...)
		}
		if r.URL.Query().Get("partial") != "true" {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
		w.Write(body)
	}))
	defer node.Close()
	for _, line := range []string{"usage --all --limit api --partial", "plan list --partial", "ratings --export - --partial", "backup edge.backup --partial", "backup - --partial"} {
		var errs strings.Builder
		code := run(t.Context(), append(strings.Fields(line), "--addr", node.URL), io.Discard, &errs)
		if code != 0 || strings.Count(errs.String(), "Redis has not been read") != 1 {
			t.Errorf("%s: exit code %d, %q", line, code, errs.String())
		}
	}

	for _, c := range []struct {
		earlier, flag string
		code          int
	}{{"last night's backup", "", 1}, {"last night's backup", "--partial", 0}, {"", "", 1}} {
		if err := os.WriteFile("edge.backup", []byte(c.earlier), 0o600); err != nil {
			t.Fatal(err)
		}
		expectOutput(t, "backup edge.backup --addr "+node.URL+" "+c.flag, c.code, "")
		now, err := os.ReadFile("edge.backup")
		files, _ := os.ReadDir(".")
		if isKept := string(now) == c.earlier; err != nil || isKept != (c.code == 1) || len(files) != 1 {
			t.Errorf("%+v: the file has %q, in %v: %v", c, now, files, err)
		}
	}
}

func TestAnExportWithoutALeaderNeedsPartial(t *testing.T) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		io.WriteString(w, `{"keys":["org"],"usage":[{"key":"acme","used":1}],"strict_unavailable":"no leader"}`)
	}))
	defer node.Close()
	for flag, want := range map[string]int{"": 1, "--partial": 0} {
		var out, errs strings.Builder
		code := run(t.Context(), strings.Fields("usage --all --limit api --addr "+node.URL+" "+flag), &out, &errs)
		if code != want || !strings.Contains(errs.String(), "no leader") || strings.Contains(out.String(), "acme") != (want == 0) {
			t.Errorf("%q: exit code %d, %q, %q", flag, code, out.String(), errs.String())
		}
	}
}
