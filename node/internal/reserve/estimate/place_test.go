package estimate

import "testing"

func TestLocate(t *testing.T) {
	const today, yesterday, earlier, other = 30, 20, 10, 7 // counters; each window starts at that second
	quota := Scope{Current: Bucket{Counter: today}, Previous: Bucket{Counter: yesterday}, Start: today, IsQuota: true}
	with := func(s Scope, change func(*Scope)) Scope {
		change(&s)
		return s
	}
	reset := func(s *Scope) { s.Current.ResetAt = 35_000 }
	hourly := with(quota, func(s *Scope) { s.Previous = Bucket{} })
	tokenBucket := Scope{Current: Bucket{Counter: 2}}
	short := with(tokenBucket, func(s *Scope) { s.Start = today })

	for name, c := range map[string]struct {
		scope Scope
		from  Source
		want  Place
	}{
		"first second of the window":    {quota, Source{Counter: today, Made: 30}, Current},
		"last second of the previous":   {quota, Source{Counter: yesterday, Made: 29}, Previous},
		"two windows ago":               {quota, Source{Counter: earlier, Made: 15, Unedited: earlier}, Ended},
		"previous window is not kept":   {hourly, Source{Counter: yesterday, Made: 25}, Ended},
		"after the window that is read": {with(hourly, func(s *Scope) { s.End = 40 }), Source{Made: 40}, Ended},

		"taken with the reset":      {with(quota, reset), Source{Counter: today, Made: 35}, Cleared},
		"taken after the reset":     {with(quota, reset), Source{Counter: today, Made: 36}, Current},
		"reset in the next window":  {with(quota, reset), Source{Counter: yesterday, Made: 25}, Previous},
		"reset before window's end": {with(quota, func(s *Scope) { s.Previous.ResetAt = 26_000 }), Source{Counter: yesterday, Made: 25}, Cleared},

		"edited window":          {quota, Source{Counter: other, Made: 31}, SetAside},
		"edited, and then reset": {with(quota, reset), Source{Counter: other, Made: 31}, SetAside},
		"edited, and then ended": {quota, Source{Counter: other, Made: 25, Unedited: yesterday}, SetAside},
		"edited key":             {with(quota, func(s *Scope) { s.IsKeyEdited = true }), Source{Counter: today, Made: 31}, SetAside},

		"sibling":           {hourly, Source{Counter: today, Made: 31, IsSibling: true}, Ended},
		"merged sibling":    {hourly, Source{Counter: today, Made: 29, IsSibling: true, IsMerged: true}, Current},
		"topped-up sibling": {with(hourly, func(s *Scope) { s.IsToppedUp = true }), Source{Counter: today, Made: 29, IsSibling: true}, Current},

		"token bucket":                {tokenBucket, Source{Counter: 2, Made: 1}, Current},
		"token bucket, reset":         {with(tokenBucket, reset), Source{Counter: 2, Made: 1}, Cleared},
		"token bucket, another clock": {tokenBucket, Source{Counter: 3, Made: 1}, SetAside},
		"short window":                {short, Source{Counter: 2, Made: 30}, Current},
		"short window, ended":         {short, Source{Counter: 2, Made: 29}, Carried},
		"short window, reset":         {with(short, reset), Source{Counter: 2, Made: 29}, Cleared},
		"short window, was a quota":   {short, Source{Counter: yesterday, Made: 29}, SetAside},

		"no counter":                   {quota, Source{Made: 31}, Current},
		"no counter, edited":           {quota, Source{Made: 31, LeftCurrent: true}, SetAside},
		"no counter, previous":         {quota, Source{Made: 25, LeftCurrent: true}, Previous},
		"no counter, edited and ended": {quota, Source{Made: 25, LeftPrevious: true, Unedited: yesterday}, Ended},
	} {
		c.from.TakenAt = c.from.Made * 1000
		if got := c.scope.Locate(c.from); got != c.want {
			t.Errorf("%s: place %d, want %d", name, got, c.want)
		}
	}
}
