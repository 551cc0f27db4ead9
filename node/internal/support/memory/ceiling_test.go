package memory

import (
	"math"
	"syscall"
	"testing"
	"testing/fstest"
	"testing/synctest"
	"time"

	"github.com/KimMachineGun/automemlimit/memlimit"
)

// container is a cgroup whose limit a test sets, on a machine with 8 GiB.
type container struct {
	bytes  uint64
	err    error
	period int64
}

func (c *container) limits() *hardLimits {
	return &hardLimits{
		container: []source{{read: func() (uint64, error) { return c.bytes, c.err }}},
		machine:   []source{{read: memlimit.Limit(8 << 30)}},
		period:    func() int64 { return 1 + c.period },
	}
}

func TestTheCeilingFollowsTheContainer(t *testing.T) {
	var c container
	limits := c.limits()
	auto, sized := &ceiling{setting: math.MaxInt64, limits: limits}, &ceiling{setting: 512 << 20, limits: limits}
	for i, step := range []struct {
		name        string
		bytes       uint64
		err         error
		auto, sized int64
	}{
		{"no cgroup", 0, memlimit.ErrNoCgroup, 8 << 30, 512 << 20},
		{"a limit", 256 << 20, nil, 256 << 20, 256 << 20},
		{"a failed read", 0, syscall.EMFILE, 256 << 20, 256 << 20},
		{"a higher limit", 1 << 30, nil, 1 << 30, 512 << 20},
		{"a lower limit", 128 << 20, nil, 128 << 20, 128 << 20},
		{"no limit", 0, memlimit.ErrNoLimit, 8 << 30, 512 << 20},
	} {
		c = container{step.bytes, step.err, int64(i)}
		auto.refresh()
		sized.refresh()
		if auto.bytes() != step.auto || sized.bytes() != step.sized {
			t.Errorf("%s: %d with auto and %d with a size, want %d and %d", step.name, auto.bytes(), sized.bytes(), step.auto, step.sized)
		}
	}
	off := newCeiling(0)
	off.refresh()
	if off.bytes() != 0 {
		t.Errorf("without --max-memory: %d", off.bytes())
	}
}

func TestVirtualTimeCausesNoReads(t *testing.T) {
	reads, first := int64(0), realPeriod()
	limits := &hardLimits{period: realPeriod, container: []source{{read: func() (uint64, error) { reads++; return 1, nil }}}}
	synctest.Test(t, func(*testing.T) {
		for range 1000 {
			limits.get()
			time.Sleep(time.Minute)
		}
	})
	if periods := realPeriod() - first + 1; reads == 0 || reads > periods {
		t.Errorf("%d reads in %d periods", reads, periods)
	}
}

func TestMemoryHighOfTheCgroupAndItsAncestors(t *testing.T) {
	const host = "29 1 8:1 / / rw - ext4 /dev/sda1 rw\n30 29 0:26 / /cg rw shared:4 - cgroup2 cgroup2 rw\n"
	const subtree = `31 29 0:26 /slice /my\040cg rw - cgroup2 cgroup2 rw` + "\n"
	const fails = 0
	for name, c := range map[string]struct {
		group, mounts string
		high          map[string]string
		want          uint64
	}{
		"its own":                {"/slice/unit", host, map[string]string{"cg/slice": "max", "cg/slice/unit": "100"}, 100},
		"an ancestor's":          {"/slice/unit", host, map[string]string{"cg/slice": "50", "cg/slice/unit": "100"}, 50},
		"a sibling's":            {"/slice/unit", host, map[string]string{"cg/slice/other": "50", "cg/slice/unit": "max"}, math.MaxUint64},
		"a namespace":            {"/", host, map[string]string{"cg": "70"}, 70},
		"a mounted subtree":      {"/slice/unit", subtree, map[string]string{"my cg": "60", "my cg/unit": "max"}, 60},
		"two mounts":             {"/slice/unit", subtree + host, map[string]string{"cg": "40", "cg/slice/unit": "max", "my cg/unit": "max"}, 40},
		"the mount of another":   {"/slice2", subtree, map[string]string{"my cg": "60", "my cg/2": "60"}, fails},
		"an empty file":          {"/slice/unit", host, map[string]string{"cg/slice": "", "cg/slice/unit": "100"}, fails},
		"a cgroup that has gone": {"/slice/unit", host, map[string]string{"cg/slice": "max"}, fails},
	} {
		root := fstest.MapFS{
			"proc/self/cgroup":    {Data: []byte("10::/v1\n0::" + c.group + "\n")},
			"proc/self/mountinfo": {Data: []byte(c.mounts)},
		}
		for dir, text := range c.high {
			root[dir+"/memory.high"] = &fstest.MapFile{Data: []byte(text + "\n")}
		}
		if got, err := fromMemoryHigh(root)(); got != c.want || (err != nil) != (c.want == fails) {
			t.Errorf("%s: %d, %v; want %d", name, got, err, c.want)
		}
	}
}
