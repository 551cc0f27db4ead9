package main

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// virtualTests has a history that depends on each source of randomness that the overlay seeds.
const virtualTests = `package virtual

import (
	"crypto/rand"
	"fmt"
	"hash/crc32"
	"os"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

var garbage []byte

func history(t *testing.T) (order []int, digest uint32) {
	synctest.Test(t, func(t *testing.T) {
		events := crc32.NewIEEE()
		pool := sync.Pool{New: func() any { return rand.Text() }}
		pointers := map[*int]bool{}
		interfaces := map[any]int{}
		structs := map[struct{ a, b *int }]int{}
		closed := make(chan int)
		close(closed)
		dir := t.TempDir()
		var mu sync.Mutex
		var group sync.WaitGroup
		for i := range 20 {
			group.Go(func() {
				for range 5 {
					mu.Lock()
					order = append(order, i)
					garbage = make([]byte, 1<<20)
					os.WriteFile(dir+"/file", nil, 0o644)
					runtime.Gosched()
					pointers[new(i)] = true
					for p := range pointers {
						fmt.Fprint(events, *p)
					}
					interfaces[new(i)] = i
					for _, value := range interfaces {
						fmt.Fprint(events, value)
					}
					structs[struct{ a, b *int }{a: new(i)}] = i
					for _, value := range structs {
						fmt.Fprint(events, value)
					}
					text := pool.Get()
					select {
					case <-closed:
						fmt.Fprint(events, text, rand.Text())
					case <-closed:
					}
					pool.Put(text)
					mu.Unlock()
					select {
					case <-time.After(time.Second):
						fmt.Fprint(events, "first")
					case <-time.After(time.Second):
					}
				}
			})
		}
		group.Wait()
		digest = events.Sum32()
	})
	return order, digest
}

func TestFails(t *testing.T) {
	if os.Getenv("OPENCLAW_LIST_HISTORIES") == "" && os.Mkdir("first", 0o755) != nil {
		os.WriteFile("../story/started", nil, 0o644) // one run is complete
	}
	for _, name := range []string{"it's one", "two"} {
		t.Run(name, func(t *testing.T) {
			seeds.Run(t, 1, func(t *testing.T, seed uint64) {
				order, digest := history(t)
				t.Error("history:", order, digest)
			})
		})
	}
}

func TestDeliversItsProcessID(t *testing.T) {
	seeds.List(t, 1)
	synctest.Test(t, func(*testing.T) {
		os.WriteFile(os.Getenv("OPENCLAW_DELIVERIES"), fmt.Append(nil, "same\nprocess ", os.Getpid()), 0o644)
	})
}
`

func newVirtualModule(t *testing.T) string {
	module := newModule(t)
	os.Mkdir(filepath.Join(module, "virtual"), 0o755)
	os.WriteFile(filepath.Join(module, "virtual/virtual_test.go"), []byte(virtualTests), 0o644)
	return module
}

// runCommand runs the program with the given arguments.
func runCommand(t *testing.T, module string, args ...string) (string, error) {
	o, err := parseArgs(args)
	if err != nil {
		t.Fatal(err)
	}
	o.module = module
	var out strings.Builder
	err = o.action(t.Context(), o, &out)
	return out.String(), err
}

func TestReplayRepeatsTheOneHistoryOfARun(t *testing.T) {
	module := newVirtualModule(t)
	out, _ := exploreModule(t, module, "^TestFails$")
	failure := regexp.MustCompile(`\n  bash testnet/test.sh replay (\d+) (\S+) '(.*)'\n +output: (.*)`).FindStringSubmatch(out)
	if failure == nil {
		t.Fatal("no command to replay:\n", out)
	}
	histories := func(output string) []string { return regexp.MustCompile(`history: .*`).FindAllString(output, -1) }
	log, _ := os.ReadFile(failure[4])
	explored := histories(string(log))
	name := strings.ReplaceAll(failure[3], `'\''`, "'")

	again, err := runCommand(t, module, "replay", failure[1], failure[2], name)
	if err == nil || len(explored) != 1 || !slices.Equal(histories(again), explored) {
		t.Fatalf("explore played %q; the replay ended with %v:\n%s", explored, err, again)
	}
	other, _ := runCommand(t, module, "replay", "1", failure[2], name)
	if order, _, _ := strings.Cut(explored[0], "]"); len(histories(other)) != 1 || strings.Contains(other, order) {
		t.Errorf("another seed must have another schedule:\n%s", other)
	}
	if out, err := runCommand(t, module, "replay", "1", failure[2], "TestFails/typo/seed"); err == nil {
		t.Errorf("a replay of no history passed:\n%s", out)
	}
}

func TestPairsFailOnlyIfTwoRunsDiffer(t *testing.T) {
	module := newVirtualModule(t)
	if out, err := runCommand(t, module, "pairs", "6", "^TestFails$"); err != nil || !strings.Contains(out, "6 of 6 pairs are identical") {
		t.Errorf("%v\n%s", err, out)
	}
	out, err := runCommand(t, module, "pairs", "1", "ProcessID")
	if err == nil || !regexp.MustCompile(`delivery 2 is the first that differs:\n +process \d+\n +process \d+\n`).MatchString(out) {
		t.Errorf("%v\n%s", err, out)
	}
}

func TestExploresWithoutAnOverlayThatDoesNotFit(t *testing.T) {
	fitting := replacements
	defer func() { replacements = fitting }()
	for name, misfit := range map[string]replacement{
		"the text is missing": {"runtime/proc.go", "func ofAnotherRelease(", "$0"},
		"it does not compile": {"os/tempfile.go", "\npackage os\n", "$0 syntax error"},
	} {
		replacements = append(slices.Clip(fitting), misfit)
		out, _ := exploreModule(t, newVirtualModule(t), "^TestFails$")
		if !strings.Contains(out, "The overlay does not fit") || !strings.Contains(out, " go test ./virtual ") {
			t.Errorf("%s:\n%s", name, out)
		}
	}
}
