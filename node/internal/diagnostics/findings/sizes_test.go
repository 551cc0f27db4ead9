package findings

import (
	"strings"
	"testing"
)

func TestMembersWithMuchLessMemoryAreReported(t *testing.T) {
	set := func(mib int64) Memory { return Memory{MiB: mib, HasMax: true} }
	off := func(mib int64) Memory { return Memory{MiB: mib} }
	for name, c := range map[string]struct {
		memory [3]Memory
		isLost bool // us-1 is unreachable
		want   string
	}{
		"one is small":             {memory: [3]Memory{set(128), set(384), set(384)}, want: "on ap-1 (128 MiB) than on eu-1 (384 MiB)"},
		"one is large":             {memory: [3]Memory{set(128), set(128), set(384)}, want: "on ap-1 (128 MiB), eu-1 (128 MiB) than on us-1 (384 MiB)"},
		"a large one has no limit": {memory: [3]Memory{set(128), {}, off(8000)}, want: "on ap-1 (128 MiB) than on us-1 (8000 MiB, no --max-memory)"},
		"a small one has no limit": {memory: [3]Memory{off(128), set(512), set(512)}, want: "on ap-1 (128 MiB, no --max-memory) than"},
		"nearly equal machines":    {memory: [3]Memory{set(7600), set(8192), off(7950)}},
		"an older release":         {memory: [3]Memory{{}, set(512), set(512)}},
		"none has --max-memory":    {memory: [3]Memory{off(2000), off(8000), off(8000)}},
		"the large one is down":    {memory: [3]Memory{set(128), set(128), set(384)}, isLost: true},
	} {
		s := healthy()
		for i, memory := range c.memory {
			s.Members[i].Memory = memory
		}
		if c.isLost {
			lose(s, us)
		}
		var got string
		for _, f := range lasting(s) {
			if f.ID == "memory_differs" {
				got = f.Problem
			}
		}
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}
