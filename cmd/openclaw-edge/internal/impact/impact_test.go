package impact

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
)

const base = `
limits:
  - {name: api, capacity: 100, refill_rate: 10, strict: true}
  - {name: burst, capacity: 20, window: 2s}
  - {name: monthly, capacity: 50, window: month, then: credits}
  - {name: credits, capacity: 0, window: lifetime, then: overage}
  - {name: overage, capacity: unlimited, window: lifetime}
groups: {chat: [api, monthly]}
plans:
  pro: {monthly: 5000, api: {capacity: 500, refill_rate: 50}}
  team: {burst: 40}
`

func TestWarnings(t *testing.T) {
	const chain = ": the spending chain changes from monthly -> credits -> overage to "
	for _, c := range []struct {
		edit []string
		want string
	}{
		{[]string{"capacity: 100", "capacity: 101", "refill_rate: 10", "refill_rate: 11", "5000", "unlimited"}, ""},
		{[]string{"capacity: 100", "capacity: 90"}, "limit api: capacity falls from 100 to 90"},
		{[]string{"refill_rate: 10", "refill_rate: 10/m"}, "limit api: rate falls from 10/s to 10/m"},
		{[]string{", strict: true", ""}, "limit api: without strict, a burst can exceed it, and a crash can lose its latest usage"},
		{[]string{"capacity: 100", "capacity: 100, max_buckets: 9"}, "limit api: max_buckets falls from 1000000 to 9; beyond that number, new keys are denied"},
		{[]string{"capacity: 20", "capacity: 20, max_buckets: 9"},
			"limit burst: max_buckets falls from 1000000 to 9; beyond that number, keys that have used at most one token are evicted: they get that token back, and leave the usage export"},
		{[]string{"capacity: 20", "capacity: 20, max_buckets: 2000000"}, ""},
		{[]string{"capacity: 20", "capacity: 10"}, "limit burst: capacity falls from 20 to 10"},
		{[]string{"2s", "4s"}, "limit burst: rate falls from 10/s to 5/s\nlimit burst in plan team: rate falls from 20/s to 10/s"},
		{[]string{"unlimited", "9"}, "limit overage: capacity falls from unlimited to 9"},
		{[]string{"5000", "600"}, "limit monthly in plan pro: capacity falls from 5000 to 600"},
		{[]string{"monthly: 5000, ", ""}, "limit monthly in plan pro: capacity falls from 5000 to 50"},
		{[]string{"burst: 40", "burst: 40, monthly: 0"}, "limit monthly in plan team: capacity falls from 50 to 0"},
		{[]string{"refill_rate: 50", "refill_rate: 5"}, "limit api in plan pro: rate falls from 50/s to 5/s"},
		{[]string{"then: credits", "then: overage"}, "limit monthly" + chain + "monthly -> overage: it skips credits, even for customers who have a balance there"},
		{[]string{"api, monthly", "api, credits"}, "group chat" + chain + "credits -> overage: it skips monthly, even for customers who have a balance there"},
		{[]string{"then: credits", "then: overage", ", then: overage", "", "lifetime}", "lifetime, then: credits}"},
			"limit credits: the spending chain changes from credits -> overage to credits: it skips overage, even for customers who have a balance there\n" +
				"limit monthly" + chain + "monthly -> overage -> credits: its quotas are spent in another order"},
	} {
		got := strings.Join(Warnings(parse(t, base), parse(t, strings.NewReplacer(c.edit...).Replace(base))), "\n")
		if got != c.want {
			t.Errorf("%q:\ngot  %s\nwant %s", c.edit, got, c.want)
		}
	}
}

func TestRemovingCountWhenIsAWarning(t *testing.T) {
	ban := parse(t, strings.Replace(base, "window: 2s", "window: 2s, count_when: {status: 404}", 1))
	if removed, added := Warnings(ban, parse(t, base)), Warnings(parse(t, base), ban); len(removed) != 1 || added != nil {
		t.Errorf("removing it gives %q, and adding it %q", removed, added)
	}
}

func TestATruncatedListIsAWarning(t *testing.T) {
	with := func(list string) []crdt.Definition {
		return parse(t, "limits: [{name: a, key: ip, capacity: 1, window: day, unless: {ip: ["+strings.ReplaceAll(list, " ", " 192.0.2.")+"]}}]")
	}
	long, short := with(" 1, 3, 5, 7, 9, 11, 13, 15, 17, 19"), with(" 1, 3")
	if cut, grown := Warnings(long, short), Warnings(short, long); len(cut) != 1 || !strings.Contains(cut[0], "from 10 to 2") || grown != nil {
		t.Errorf("cutting it gives %q, and extending it %q", cut, grown)
	}
}

func parse(t *testing.T, text string) []crdt.Definition {
	t.Helper()
	c, _, err := config.Parse("edge.yaml", []byte(text))
	if err != nil {
		t.Fatal(err)
	}
	return c.Limits
}
