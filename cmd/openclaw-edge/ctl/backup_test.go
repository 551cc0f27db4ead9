package ctl

import (
	"bytes"
	"crypto/sha256"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

func withChecksum(data []byte) []byte {
	sum := sha256.Sum256(data)
	return slices.Concat(data, sum[:])
}

func TestChecksumMatchesOnlyAWholeBackup(t *testing.T) {
	file := withChecksum(bytes.Repeat([]byte("OCbk"), 20))
	for size := range len(file) + 1 {
		for _, step := range []int{1, 31, 32, 33, len(file)} {
			sum := newChecksum()
			for part := range slices.Chunk(file[:size], step) {
				sum.Write(part)
			}
			if got := sum.matches(); got != (size == len(file)) {
				t.Errorf("%d of %d bytes, in writes of %d: matches is %v", size, len(file), step, got)
			}
		}
	}
}

func TestBackupToStandardOutputFailsVisibly(t *testing.T) {
	for want, node := range map[string]http.HandlerFunc{
		"the download was interrupted": func(w http.ResponseWriter, _ *http.Request) {
			w.(http.Flusher).Flush()
			panic(http.ErrAbortHandler)
		},
		"it is stopping": func(w http.ResponseWriter, _ *http.Request) {
			http.Error(w, `{"detail": "it is stopping"}`, http.StatusServiceUnavailable)
		},
	} {
		server := httptest.NewServer(node)
		var out, errs bytes.Buffer
		code := run(t.Context(), []string{"backup", "-", "-o", "json", "--addr", server.URL}, &out, &errs)
		server.Close()
		if code != exitFailed || out.Len() > 0 || !strings.Contains(errs.String(), "incomplete: "+want) {
			t.Errorf("%s: exit code %d, output %q, errors %q", want, code, &out, &errs)
		}
	}
}

func TestBackupReportsAClosedPipe(t *testing.T) {
	tier.Integration(t)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.Write(withChecksum([]byte("OCbk"))) }))
	defer server.Close()
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	var errs bytes.Buffer
	cmd := exec.CommandContext(t.Context(), "openclaw-edge", "backup", "-", "--addr", server.URL)
	cmd.Stdout, cmd.Stderr = w, &errs
	err = cmd.Run()
	if cmd.ProcessState.ExitCode() != exitFailed || !strings.Contains(errs.String(), "broken pipe") {
		t.Errorf("%v: %q", err, &errs)
	}
}
