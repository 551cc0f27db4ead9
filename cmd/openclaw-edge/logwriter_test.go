package main

import (
	"io"
	"strings"
	"testing"
	"testing/synctest"
)

func TestAHungLogBlocksNobody(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		disk, out := io.Pipe()
		log, flush := (&flags{LogLevel: "info"}).logTo(out)
		for range 2000 {
			log.Info(strings.Repeat("x", 1000))
		}
		go func() {
			flush()
			log.Info("afterwards")
			out.Close()
		}()
		text, _ := io.ReadAll(disk)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		if n := len(lines); n < 900 || n > 1100 || !strings.Contains(lines[n-2], "dropped") || !strings.Contains(lines[n-1], "afterwards") {
			t.Errorf("%d lines, ending in %.200q", n, lines[max(0, n-2):])
		}
	})
}
