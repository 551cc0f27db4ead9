package main

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

// Each line goes to the file that has the path, or to the previous one while the path cannot be opened.
func TestTheLogFollowsRotations(t *testing.T) {
	seeds.Run(t, 4, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		path := filepath.Join(t.TempDir(), "edge.log")
		reports := 0
		log := &logFile{path: path, failed: func(error) { reports++ }}
		must := func(err error) {
			if err != nil {
				t.Fatal(err)
			}
		}
		must(log.open())
		defer func() { must(log.file.Close()) }()
		for step := range 20 {
			rotated := fmt.Sprint(path, ".", step)
			must(os.Rename(path, rotated))
			wantIn := path
			wantReports := reports
			switch random.IntN(3) {
			case 0: // as logrotate's "create" does
				must(os.WriteFile(path, nil, 0o600))
			case 1:
				must(os.Mkdir(path, 0o700))
				wantIn = rotated
				wantReports++
			}
			fmt.Fprintln(log, "first of", step)
			fmt.Fprintln(log, "second of", step)
			text, _ := os.ReadFile(wantIn)
			if !strings.HasSuffix(string(text), fmt.Sprintf("first of %d\nsecond of %d\n", step, step)) || reports != wantReports {
				t.Fatalf("step %d: %s has %q, after %d reports", step, wantIn, text, reports)
			}
			if wantIn == rotated {
				must(os.Remove(path))
				log.follow()
			}
		}
	})
}
