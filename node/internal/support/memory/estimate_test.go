package memory

import "testing"

func TestAnEstimateCountsOnlyNewDataAndWorkingMemory(t *testing.T) {
	const m = 1 << 20
	for name, c := range map[string]struct {
		before, after Room
		need          Need
		fits          bool
	}{
		"just fits":              {Room{Data: 10 * m, Working: 30 * m}, Room{Data: 10 * m}, Need{10 * m, 20 * m}, true},
		"too much data":          {Room{Data: 9 * m, Working: 30 * m}, Room{Data: 9 * m}, Need{10 * m, 20 * m}, false},
		"too high a peak":        {Room{Data: 10 * m, Working: 29 * m}, Room{Data: 10 * m}, Need{10 * m, 20 * m}, false},
		"keys arrived meanwhile": {Room{Data: 11 * m, Working: 30 * m}, Room{Data: 10 * m}, Need{10 * m, 20 * m}, false},
		"no room for a snapshot": {Room{Data: 20 * m, Working: 25 * m}, Room{Data: 20 * m}, Need{20 * m, 2 * m}, false},
		"a copy on a full node":  {Room{Working: 20 * m}, Room{}, Need{0, 20 * m}, true},
		"a small edit":           {Room{}, Room{}, Need{0, 1000}, true},
	} {
		room := c.before
		e := NewEstimate(func(int64) Room { return room })
		if err := e.Add(Need{Data: 1000 * m, Working: c.need.Working}); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		room = c.after
		if err := e.Check(Need{Data: c.need.Data}); (err == nil) != c.fits {
			t.Errorf("%s: got %v", name, err)
		}
	}
}
