package memory

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"runtime/debug"
	"testing"
	"testing/fstest"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

func TestTheLowestKnownLimitApplies(t *testing.T) {
	proc := t.TempDir()
	if err := errors.Join(os.CopyFS(proc, fstest.MapFS{
		"meminfo":  {Data: []byte("MemTotal: 8000 kB\nMemFree: 100 kB\nMemAvailable: 1000 kB\n")},
		"7/status": {Data: []byte("VmRSS:\t2000 kB\n")},
	}), os.Symlink("7", filepath.Join(proc, "self"))); err != nil {
		t.Fatal(err)
	}
	machine, unknown := available(proc), available(t.TempDir())
	for name, c := range map[string]struct{ got, want float64 }{
		"a container":              {lowest(memlimit.Limit(2500<<10), machine), 2500 << 10},
		"other processes use more": {lowest(memlimit.Limit(4000<<10), machine), 3000 << 10},
		"a source fails":           {lowest(unknown, memlimit.Limit(8000<<10)), 8000 << 10},
		"nothing is known":         {lowest(unknown), math.Inf(1)},
	} {
		if c.got != c.want {
			t.Errorf("%s: %v, want %v", name, c.got, c.want)
		}
	}
}

func TestOnlyAnExplicitGoLimitCounts(t *testing.T) {
	const limit = 32 << 20
	defer debug.SetMemoryLimit(debug.SetMemoryLimit(limit))
	t.Setenv("GOMEMLIMIT", "")
	if got := Limit(); got <= limit || math.IsInf(got, 1) {
		t.Errorf("without GOMEMLIMIT: %v, want the limit of the machine or container", got)
	}
	t.Setenv("GOMEMLIMIT", "32MiB")
	if got := Limit(); got != limit {
		t.Errorf("with GOMEMLIMIT: %v, want %v", got, limit)
	}
}
