package main

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/testnet/tier"
)

const storyTests = `package story

import (
	"os"
	"testing"

	random "github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

func TestWithoutSeeds(t *testing.T) { t.Fatal("it has no seeds") }

func TestOddSeedsFail(t *testing.T) {
	t.Run("size=1.5", func(t *testing.T) { checks["odd"](t) })
	t.Run("size=2", func(t *testing.T) { random.Run(t, 1, func(*testing.T, uint64) {}) })
}

var checks = map[string]func(*testing.T){"odd": func(t *testing.T) {
	random.Run(t, 1, func(t *testing.T, seed uint64) {
		if seed%2 == 1 {
			t.Error("the seed is odd")
		}
	})
}}

func TestOddSeedsPanic(t *testing.T) {
	if random.List(t, 1)[0]%2 == 1 {
		go panic("the seed is odd")
		select {}
	}
}

func TestNeedsATool(t *testing.T) {
	t.Run("with a tool", func(t *testing.T) {
		tier.Tool(t, "no-such-program")
		random.List(t, 1)
	})
}

func TestNeverEnds(t *testing.T) {
	random.List(t, 1)
	os.WriteFile("started", nil, 0o644)
	select {}
}

func TestPasses(t *testing.T) {
	random.Run(t, 1, func(*testing.T, uint64) {
		if os.Mkdir("first", 0o755) != nil {
			os.WriteFile("started", nil, 0o644) // one run is complete
		}
	})
}
`

// newModule returns a module with the real packages seeds and tier, and with storyTests.
func newModule(t *testing.T) string {
	tier.Integration(t)
	module := t.TempDir()
	t.Setenv("TMPDIR", t.TempDir())
	t.Setenv("TESTNET_NO_SKIPS", "1") // as .ci/run sets it
	for _, name := range []string{"seeds", "tier"} {
		if err := os.CopyFS(filepath.Join(module, "testnet", name), os.DirFS("../../"+name)); err != nil {
			t.Fatal(err)
		}
	}
	os.Mkdir(filepath.Join(module, "story"), 0o755)
	os.WriteFile(filepath.Join(module, "go.mod"), []byte("module github.com/openclaw/edge\ngo 1.27\n"), 0o644)
	os.WriteFile(filepath.Join(module, "story/story_test.go"), []byte(storyTests), 0o644)
	return module
}

// exploreModule ends when no test is left to play, or when one has written the file story/started.
func exploreModule(t *testing.T, module, pattern string) (string, error) {
	os.Remove(filepath.Join(module, "story/started")) // a history of the previous call may have written it again
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	go func() {
		for ctx.Err() == nil {
			if os.Remove(filepath.Join(module, "story/started")) == nil {
				cancel()
			}
			time.Sleep(10 * time.Millisecond)
		}
	}()
	var out strings.Builder
	err := explore(ctx, options{module: module, duration: time.Hour, pattern: regexp.MustCompile(pattern), workers: 1}, &out)
	return out.String(), err
}

func TestFindsTheTestsThatTakeSeeds(t *testing.T) {
	tests, err := findTests(t.Context(), newModule(t))
	var names []string
	for _, test := range tests {
		names = append(names, test.name)
	}
	if want := []string{"TestNeedsATool", "TestNeverEnds", "TestOddSeedsFail", "TestOddSeedsPanic", "TestPasses"}; err != nil || !slices.Equal(names, want) {
		t.Errorf("found %v, %v; want %v", names, err, want)
	}
}

func TestPrintedCommandReplaysAFailure(t *testing.T) {
	module := newModule(t)
	for name, pattern := range map[string]string{"TestOddSeedsFail": `^TestOddSeedsFail$/^size=1\.5$/^seed=`, "TestOddSeedsPanic": "^TestOddSeedsPanic$"} {
		out, err := exploreModule(t, module, name)
		failures := regexp.MustCompile(`\n  (OPENCLAW_SEED=\d*[13579] .* -run '(.*)')\n +output: (.*)`).FindAllStringSubmatch(out, -1)
		if err == nil || len(failures) != maxFailures || failures[0][2] != pattern {
			t.Fatalf("%s: %v\n%s", name, err, out)
		}
		replay := exec.Command("sh", "-c", failures[0][1])
		replay.Dir = module
		if output, err := replay.CombinedOutput(); err == nil || !strings.Contains(string(output), "the seed is odd") {
			t.Errorf("%s: %v\n%s", failures[0][1], err, output)
		}
		if log, err := os.ReadFile(failures[0][3]); !strings.Contains(string(log), "the seed is odd") {
			t.Errorf("the log of %s: %v\n%s", name, err, log)
		}
	}
}

func TestPassesOnlyIfAHistoryWasPlayed(t *testing.T) {
	module := newModule(t)
	for pattern, want := range map[string]struct {
		passes bool
		output string
	}{
		"Passes":     {true, `\./story +TestPasses +[1-9]\d* +0 `},
		"NeedsATool": {false, `Left out:\n  no-such-program is not installed.*\n +\./story TestNeedsATool/with_a_tool\n`},
		"NeverEnds":  {false, `Left out:\n  no time.*\n +\./story TestNeverEnds\n`},
		"Typo":       {false, `^$`},
	} {
		out, err := exploreModule(t, module, pattern)
		if (err == nil) != want.passes || !regexp.MustCompile(want.output).MatchString(out) {
			t.Errorf("%s: %v\n%s", pattern, err, out)
		}
	}
}

func TestRejectsBadArguments(t *testing.T) {
	for _, args := range [][]string{{"0"}, {"-1"}, {"15m"}, {"NaN"}, {"1e30"}, {"1", "("}, {"1", "Model", "more"}} {
		for _, command := range []string{"explore", "pairs"} {
			if _, err := parseArgs(append([]string{command}, args...)); err == nil {
				t.Errorf("%s %q was accepted", command, args)
			}
		}
	}
	for _, args := range [][]string{{}, {"15"}, {"replay", "1", "./story"}, {"replay", "seed", "./story", "TestPasses"}} {
		if _, err := parseArgs(args); err == nil {
			t.Errorf("%q was accepted", args)
		}
	}
	if o, err := parseArgs([]string{"explore", "0.5"}); err != nil || o.duration != 30*time.Second {
		t.Errorf("0.5 minutes are %v: %v", o.duration, err)
	}
}
