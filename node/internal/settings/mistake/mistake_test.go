package mistake_test

import (
	"testing"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/settings/mistake"
)

func parse(t *testing.T, rest string) (*crdt.Set, []mistake.Mistake) {
	t.Helper()
	c, _, err := config.Parse("edge.yaml", []byte("limits:\n- {name: a, window: day, "+rest))
	if err != nil {
		t.Fatal(err)
	}
	set, err := crdt.NewSet(0, 1, c.Limits)
	if err != nil {
		t.Fatal(err)
	}
	return set, c.Mistakes
}

func TestOnlyAMistakeThatReplacesAWorkingValueIsRejected(t *testing.T) {
	const (
		nine    = "capacity: 9}\n"
		five    = "capacity: 5}\n"
		goodB   = "- {name: b, window: day, capacity: 9}\n"
		brokenB = "- {name: b, window: day, capacity: 9, counts: two words}\n"
	)
	for name, c := range map[string]struct {
		working, file string
		rejected      bool
	}{
		"new limit":                      {nine, nine + brokenB, false},
		"new limit in a new group":       {nine, nine + brokenB + "groups: {g: [a, b]}", false},
		"new limit in a working group":   {nine + "groups: {g: [a]}", nine + brokenB + "groups: {g: [a, b]}", true},
		"new limit in a working chain":   {nine, "then: b, " + nine + brokenB, true},
		"limit that counted requests":    {nine + goodB, nine + brokenB, true},
		"counts without an effect":       {nine, "counts: cost, " + five, false},
		"empty key without an effect":    {nine, "key: null, " + five, false},
		"new entry":                      {nine + "plans: {p: {}}", five + "plans: {p: {a: lots}}", false},
		"entry that equals the default":  {nine + "plans: {p: {a: 9}}", nine + "plans: {p: {a: lots}}", true},
		"entry that was empty before":    {nine + "plans: {p: {a: null}}", five + "plans: {p: {a: null}}", false},
		"entry of a limit made global":   {nine + "plans: {p: {a: 7}}", "key: global, " + nine + "plans: {p: {a: 7}}", true},
		"allowance that moves to a plan": {"then: b, " + nine + goodB + "plans: {p: {}}", "then: b, " + five + goodB + "plans: {p: {a: nine}}", true},
		"plan that was empty before":     {nine + "plans: {p: {}}", five + "plans: {p: null}", false},
		"invalid name of a new plan":     {nine + "plans: {p: {}}", nine + `plans: {p: {}, "": {}}`, false},
		"no groups":                      {nine + "groups: {g: [a]}", nine + "groups:", false},
		"no plans, customers unknown":    {nine + "plans: {p: {}}", nine + "plans:", true},
		"removal beside a mistake":       {nine + "plans: {p: {a: 7}}", nine + "plans: {q: {a: lots}}", false},
	} {
		t.Run(name, func(t *testing.T) {
			working, _ := parse(t, c.working)
			file, mistakes := parse(t, c.file)
			if len(mistakes) != 1 {
				t.Fatalf("got %d mistakes, want 1", len(mistakes))
			}
			if err := mistake.Check(mistakes, mistake.Working{Set: working}, file); (err != nil) != c.rejected {
				t.Errorf("got %v, want rejected=%v", err, c.rejected)
			}
			if err := mistake.Check(mistakes, mistake.Working{Set: file}, file); err != nil {
				t.Errorf("the file is rejected although it is in force: %v", err)
			}
		})
	}
}

func TestBarePlansAreRejectedOnlyIfARemovedPlanHasCustomers(t *testing.T) {
	working, _ := parse(t, "capacity: 9}\nplans: {p: {a: 7}, q: {}}")
	file, mistakes := parse(t, "capacity: 9}\nplans:")
	for plan, rejected := range map[string]bool{"p": true, "q": true, "removed earlier": false} {
		assigned := func() map[string]int { return map[string]int{plan: 1} }
		if err := mistake.Check(mistakes, mistake.Working{Set: working, Assigned: assigned}, file); (err != nil) != rejected {
			t.Errorf("with a customer of %s: got %v, want rejected=%v", plan, err, rejected)
		}
	}
}
