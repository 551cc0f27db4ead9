package estimate

import (
	"slices"
	"testing"
)

func TestPlan(t *testing.T) {
	const at = 1234
	refund, charge := Change{Tokens: -10, Excess: -3}, Change{Tokens: 10, Excess: 3}
	for name, c := range map[string]struct {
		place  Place
		change Change
		want   []Step
		exact  bool
	}{
		"refund":               {Current, refund, []Step{{Refund, -10, at}}, true},
		"charge":               {Current, charge, []Step{{Adjust, 10, 0}}, true},
		"refunded twice":       {Current, Change{Tokens: 10, Duplicate: 4}, []Step{{TakeBack, 4, at}, {Adjust, 6, 0}}, true},
		"part of a duplicate":  {Current, Change{Tokens: 3, Duplicate: 4}, []Step{{TakeBack, 3, at}}, true},
		"ban, refund":          {Current, Change{Tokens: -10, IsBan: true}, []Step{{Refund, -10, at}}, true},
		"ban, charge":          {Current, Change{Tokens: 10, IsBan: true}, []Step{{Adjust, 10, 0}}, false},
		"credit":               {Current, Change{Tokens: -10, IsCredit: true}, []Step{{Refund, -10, 0}}, true},
		"credited twice":       {Current, Change{Tokens: 10, IsCredit: true}, []Step{{TakeBack, 10, 0}}, true},
		"late refund":          {Current, Change{Tokens: -10, IsLate: true}, []Step{{Refund, -10, at}}, true},
		"sliding, refund":      {Current, Change{Tokens: -10, Excess: -3, IsSliding: true}, []Step{{Adjust, -3, 0}, {Refund, -7, at}}, true},
		"sliding, late refund": {Current, Change{Tokens: -10, IsSliding: true, IsLate: true}, []Step{{Refund, -10, 0}}, true},
		"sliding, late charge": {Current, Change{Tokens: 4, Duplicate: 4, IsSliding: true, IsLate: true}, []Step{{TakeBack, 4, at}}, true},

		"previous, refund":  {Previous, refund, []Step{{AdjustPrevious, -7, 0}, {Adjust, -3, 0}}, false},
		"previous, charge":  {Previous, charge, []Step{{AdjustPrevious, 7, 0}, {Adjust, 3, 0}}, false},
		"carried, refund":   {Carried, refund, []Step{{RefundCarried, -7, 0}, {Adjust, -3, 0}}, false},
		"carried, charge":   {Carried, charge, []Step{{AdjustAside, 7, 0}, {Adjust, 3, 0}}, false},
		"ended, refund":     {Ended, refund, []Step{{AdjustAside, -7, 0}, {Adjust, -3, 0}}, false},
		"ended, charge":     {Ended, charge, []Step{{AdjustAside, 7, 0}, {Adjust, 3, 0}}, false},
		"cleared, refund":   {Cleared, refund, []Step{{AdjustAside, -7, 0}, {Adjust, -3, 0}}, false},
		"cleared, charge":   {Cleared, charge, []Step{{AdjustAside, 7, 0}, {Adjust, 3, 0}}, false},
		"set aside, refund": {SetAside, refund, []Step{{AdjustAside, -7, 0}, {Adjust, -3, 0}}, false},
		"set aside, charge": {SetAside, charge, []Step{{AdjustAside, 7, 0}, {Adjust, 3, 0}}, false},
	} {
		c.change.TakenAt = at
		steps, exact := Plan(c.place, c.change)
		got := slices.DeleteFunc(steps[:], func(s Step) bool { return s.Tokens == 0 })
		if !slices.Equal(got, c.want) || exact != c.exact {
			t.Errorf("%s: %v, exact: %v; want %v, %v", name, got, exact, c.want, c.exact)
		}
	}
}

func TestStepsAddUpToTheChange(t *testing.T) {
	for p := range SetAside + 1 {
		for kind := range int64(64) {
			for _, n := range [][2]int64{{0, 0}, {2, 0}, {2, 1}, {2, 2}, {-2, 0}, {-2, -1}, {-2, -2}} {
				c := Change{Tokens: n[0], Excess: n[1], Duplicate: kind >> 4,
					IsSliding: kind&1 != 0, IsBan: kind&2 != 0, IsCredit: kind&4 != 0, IsLate: kind&8 != 0}
				steps, _ := Plan(p, c)
				if a, b := steps[0].Tokens, steps[1].Tokens; a+b != c.Tokens || a*b < 0 {
					t.Errorf("place %d, %+v: %v", p, c, steps)
				}
			}
		}
	}
}
