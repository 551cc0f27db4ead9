package agreement

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/settings/datachange"
)

// Data gives an Agreement the customer data that edits must not destroy.
type Data struct {
	HasMajority func() bool           // the node has the accounts of a majority
	Missing     func() string         // returns why the node may lack other data, or ""
	Customers   func() map[string]int // returns the number of customers of each plan
	Count       func(before, after *crdt.Set, edits []datachange.Edit) ([]api.LimitPreview, error)
	Call        func(context.Context, gossip.Member, gossip.Method, []byte) ([]byte, error)
}

// Protect makes the Agreement reject edits that destroy data. It must be called before Start.
func (a *Agreement) Protect(data Data) { a.data = &data }

// CaughtUp is called once, when a starting node has loaded its data, and before it is ready.
func (a *Agreement) CaughtUp() { a.caughtUp.Store(true) }

// edit is a file that is to replace the working limits.
type edit struct {
	name          string // of the file, for messages
	discard       []string
	working, file *crdt.Set
	hasMajority   bool // unless set, data is assumed to exist, because the other side of a partition may have it
	hasAsked      bool // see excuses
}

// isOutdated reports whether a reload keeps the active limits because of the file's version.
func (a *Agreement) isOutdated(f File, force bool) bool {
	return !force && len(a.View().Members) > 1 && f.Version <= a.Newest().Edition.Version()
}

// Check returns an error if a reload of a file would destroy data that the file does not discard,
// even with force. An outdated file destroys none, and one that precedes Start is judged there.
func (a *Agreement) Check(f File, force bool) error {
	if !a.isStarted.Load() || a.isOutdated(f, force) {
		return nil
	}
	file, err := crdt.NewSet(0, f.Version, f.Limits)
	if err != nil {
		return fmt.Errorf("node: %w", err)
	}
	e := a.editOf(f, file)
	a.forgetUnlisted(f.Discard)
	if err := a.checkPlans(e); err != nil {
		return err
	}
	return a.measure(e)
}

// editOf prepares the check of a reload. It may wait for peers.
func (a *Agreement) editOf(f File, file *crdt.Set) *edit {
	if len(f.Discard) > 0 {
		a.AskForDiscards(context.Background())
	}
	return &edit{
		name: cmp.Or(f.Name, "Config.Limits"), discard: f.Discard, working: a.Newest(), file: file,
		hasMajority: a.data.HasMajority(), hasAsked: true,
	}
}

// missing returns why the node may lack data, or "".
func (a *Agreement) missing(e *edit) string {
	if !e.hasMajority || !a.caughtUp.Load() {
		return "this node is starting or has no majority"
	}
	return a.data.Missing()
}

// checkPlans returns an error if one of the plans that a file removes has customers, or may have some.
func (a *Agreement) checkPlans(e *edit) error {
	plans := removedPlans(e.working.Limits, e.file.Limits)
	advice := "and this node cannot tell whether customers have it, because it is starting or has no majority; put it back, or reload once the node is ready and has a majority"
	if len(plans) > 0 && e.hasMajority && a.caughtUp.Load() { // counting customers visits all of them
		customers := a.data.Customers()
		plans = slices.DeleteFunc(plans, func(plan string) bool { return customers[plan] == 0 })
		advice = "which customers still have; put it back, move them to another plan with `openclaw-edge plan set`, and then remove it. `openclaw-edge plan list` shows them"
	}
	if len(plans) == 0 {
		return nil
	}
	return fmt.Errorf("%s: removes the plan %s, %s", e.name, strings.Join(plans, " and the plan "), advice)
}

// measure is checkData for the figures of this moment. It visits the node's data only if the file
// can affect some that it does not discard.
func (a *Agreement) measure(e *edit) (err error) {
	edits := slices.DeleteFunc(datachange.Edits(e.working.Limits, e.file.Limits), func(d datachange.Edit) bool {
		return !a.isGuarded(e, &d)
	})
	figures := make([]api.LimitPreview, len(edits))
	if len(edits) > 0 && a.caughtUp.Load() {
		if figures, err = a.data.Count(e.working, e.file, edits); err != nil {
			return err
		}
	}
	return a.checkData(e, edits, figures)
}

func (a *Agreement) isGuarded(e *edit, d *datachange.Edit) bool {
	return d.AffectsData() && !a.excuses(e, d.Old.Name)
}

// checkData returns an error if a file makes lasting usage, top-ups or accounts stop applying, or may
// do so, and does not discard them. Each edit has the figures with the same index.
func (a *Agreement) checkData(e *edit, edits []datachange.Edit, figures []api.LimitPreview) error {
	if len(edits) == 0 {
		return nil
	}
	missing := a.missing(e)
	var names, reasons []string
	for i := range edits {
		if reason := objection(&edits[i], figures[i], missing); reason != "" && a.isGuarded(e, &edits[i]) {
			names, reasons = append(names, edits[i].Old.Name), append(reasons, reason)
		}
	}
	if names == nil {
		return nil
	}
	return fmt.Errorf("%s: %s. %s", e.name, strings.Join(reasons, ". "), a.advice(e, names, missing))
}

// objection returns why an edit of a limit needs discard, or "".
func objection(d *datachange.Edit, figures api.LimitPreview, missing string) string {
	if !d.HasLastingUsage() {
		figures.Usage = api.Kept{}
	}
	if losses := figures.Losses(); losses != nil {
		return fmt.Sprintf("limit %s: %s, so %s", d.Old.Name, d.Cause(), strings.Join(losses, ", "))
	}
	if missing != "" && d.IsRisky() {
		return fmt.Sprintf("limit %s: %s, and this node cannot tell whether keys lose data", d.Old.Name, d.Cause())
	}
	return ""
}

// advice says how to proceed with a file that does not discard the named limits.
func (a *Agreement) advice(e *edit, names []string, missing string) string {
	version := max(e.file.Edition.Version(), e.working.Edition.Version()+1)
	advice, entries := "Undo the edit. To discard that data, write", slices.Clone(names)
	isListed := func(name string) bool { return slices.Contains(e.discard, name) }
	if slices.ContainsFunc(names, isListed) {
		advice = "A name in discard counts only if the previous file lacks it. " + advice
		for i, name := range names {
			entries[i] = discardEntry(name, version)
		}
		if version != e.file.Edition.Version() {
			advice += fmt.Sprintf(" `version: %d` and", version)
		}
	}
	for _, d := range datachange.Edits(e.working.Limits, e.file.Limits) { // the line replaces the file's
		if !d.AffectsData() || !a.excuses(e, d.Old.Name) {
			continue
		}
		if entry := discardEntry(d.Old.Name, version); slices.Contains(e.discard, entry) {
			entries = append(entries, entry)
		} else {
			entries = append(entries, d.Old.Name)
		}
	}
	advice += fmt.Sprintf(" `discard: [%s]` at the top level", strings.Join(entries, ", "))
	if missing != "" {
		advice += ". If there is no such data, reload when this has ended: " + missing
	}
	return advice
}

// removedPlans returns the sorted names of the plans that working has and file lacks.
func removedPlans(working, file []crdt.Definition) []string {
	kept := plansOf(file)
	return slices.DeleteFunc(plansOf(working), func(plan string) bool { return slices.Contains(kept, plan) })
}

func plansOf(limits []crdt.Definition) (plans []string) {
	for i := range limits {
		if _, plan, ok := limits[i].OfPlan(); ok {
			plans = append(plans, plan)
		}
	}
	slices.Sort(plans)
	return slices.Compact(plans)
}
