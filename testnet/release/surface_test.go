package release_test

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
)

var record = flag.String("record", "", "write the lists of testdata/surface/`COMMIT` from that release's own program")

// surface is what one release promises: the lists in its directory of testdata/surface.
type surface struct{ release string }

// forEachRelease runs a subtest for each release, or for the one that is being recorded.
func forEachRelease(t *testing.T, test func(*testing.T, surface)) {
	for _, release := range releases {
		if *record == "" || *record == release {
			t.Run(release, func(t *testing.T) { test(t, surface{release}) })
		}
	}
}

// binary is the program under test: today's, or the release's own while it is being recorded.
func (r surface) binary(t *testing.T) string {
	if *record != "" {
		return released.Binary(t, r.release)
	}
	return process.Binary(t)
}

// section is a part of a list: a command with its flags, or a type with its fields. In
// testdata/surface the lines below the heading are indented.
type section struct {
	head  string
	lines []string
}

// keeps fails the test if the current code's list lacks something that the release's list has.
// Additions are allowed.
func (r surface) keeps(t *testing.T, list string, today []section) {
	t.Helper()
	if *record != "" {
		var text strings.Builder
		for _, s := range today {
			fmt.Fprintln(&text, strings.Join(append([]string{s.head}, s.lines...), "\n\t"))
		}
		if err := os.WriteFile(r.file(list), []byte(text.String()), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	there := map[string][]string{}
	for _, s := range today {
		there[s.head] = append(there[s.head], s.lines...)
	}
	var gone string
	for _, s := range r.read(t, list) {
		lines, ok := there[s.head]
		lost := slices.DeleteFunc(s.lines, func(line string) bool { return slices.Contains(lines, line) })
		if !ok || len(lost) > 0 {
			gone += strings.Join(append([]string{s.head}, lost...), "\n\t") + "\n"
		}
	}
	if gone != "" {
		t.Errorf("%s says what users may rely on since %s. This is gone, or different:\n%s"+
			"Bring it back. Only if it was a mistake that nobody can rely on, correct the file, and say why in the commit.",
			r.file(list), r.release, gone)
	}
}

func (r surface) file(list string) string {
	return filepath.Join("testdata", "surface", r.release, list+".txt")
}

// read reads a list.
func (r surface) read(t *testing.T, list string) (all []section) {
	t.Helper()
	for line := range strings.Lines(readFile(t, r.file(list))) {
		line = strings.TrimSuffix(line, "\n")
		if rest, ok := strings.CutPrefix(line, "\t"); ok {
			last := &all[len(all)-1]
			last.lines = append(last.lines, rest)
		} else {
			all = append(all, section{head: line})
		}
	}
	return all
}

func readFile(t *testing.T, path string) string {
	t.Helper()
	text, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}
