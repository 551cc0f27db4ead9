package ctl

import (
	"bytes"
	"testing"
	"testing/synctest"
	"time"
)

func TestProgressIsOnlyShownOnATerminal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const line = "\r\x1b[Ksent 1.5 MB (0s)"
		for terminal, want := range map[bool]string{false: "", true: line + line + "\r\x1b[K"} {
			var errs bytes.Buffer
			stop := (&session{errs: &errs, liveErrs: terminal}).progress(func() string { return "sent " + fileSize(1_500_000) })
			time.Sleep(progressEvery * 3 / 2)
			stop()
			if errs.String() != want {
				t.Errorf("terminal %v: %q, want %q", terminal, &errs, want)
			}
		}
	})
}
