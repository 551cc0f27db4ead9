package tier

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
)

// recorder is a test that only records how it ended.
type recorder struct {
	testing.TB
	result string
}

func (r *recorder) Skipf(format string, args ...any)  { r.end("skip: "+format, args...) }
func (r *recorder) Fatalf(format string, args ...any) { r.end("fail: "+format, args...) }

func (r *recorder) end(format string, args ...any) {
	r.result = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestWhatRuns(t *testing.T) {
	installed := func(t testing.TB) { Tool(t, "no-such-program", "go") }
	absent := func(t testing.TB) { Tool(t, "no-such-program") }
	for _, c := range []struct {
		settings string
		test     func(testing.TB)
		want     string
	}{
		{"", Integration, "skip: runs with bash testnet/test.sh, or with go test -run '^TestWhatRuns$'"},
		{"", installed, "skip: runs with bash testnet/test.sh,"},
		{"TESTNET_NO_SKIPS=1", absent, "skip: runs with bash testnet/test.sh,"},
		{"OPENCLAW_TIER=integration", installed, "runs"},
		{"OPENCLAW_TIER=integration", absent, "skip: no-such-program is not installed"},
		{"OPENCLAW_TIER=integration TESTNET_NO_SKIPS=1", absent, "fail: no-such-program is not installed"},
		{"OPENCLAW_TIER=integration test.run=X", Full, "skip: runs with bash testnet/test.sh full,"},
		{"OPENCLAW_TIER=full test.short=true", Integration, "skip:"},
		{"OPENCLAW_TIER=full test.short=true", Full, "runs"},
		{"OPENCLAW_TIER=ful", Full, "fail: OPENCLAW_TIER"},
		{"OPENCLAW_LONG=1", Full, "runs"},
		{"test.run=X", Full, "runs"},
		{"test.bench=X", Integration, "runs"},
	} {
		t.Run(c.settings, func(t *testing.T) {
			apply(t, "OPENCLAW_TIER= OPENCLAW_LONG= TESTNET_NO_SKIPS= test.run= test.bench= test.short=false "+c.settings)
			r := &recorder{t, "runs"}
			var running sync.WaitGroup
			running.Go(func() { c.test(r) })
			running.Wait()
			if !strings.HasPrefix(r.result, c.want) {
				t.Errorf("got %q, want %q", r.result, c.want)
			}
		})
	}
}

// apply sets flags and environment variables until the test ends.
func apply(t *testing.T, settings string) {
	for setting := range strings.FieldsSeq(settings) {
		name, value, _ := strings.Cut(setting, "=")
		f := flag.Lookup(name)
		if f == nil {
			t.Setenv(name, value)
			continue
		}
		before := f.Value.String()
		t.Cleanup(func() { f.Value.Set(before) })
		f.Value.Set(value)
	}
}
