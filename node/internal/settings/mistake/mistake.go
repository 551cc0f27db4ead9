// Package mistake describes invalid values that the config parser ignores, and detects when
// ignoring one would replace a value that currently works.
package mistake

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
)

// Mistake is an invalid or empty value in a config file that still loads.
type Mistake struct {
	text    string
	setting Setting
}

// New returns a Mistake that affects setting. text is the message for the user, with the position
// in the file and advice.
func New(text string, setting Setting) Mistake { return Mistake{text, setting} }

// Working is what a config file is compared with.
type Working struct {
	*crdt.Set                       // the limits currently in use
	Assigned  func() map[string]int // returns the number of customers of each plan; nil: not known yet, so any plan may have some
}

// Check returns an error with one line for each mistake that would replace a working value. file
// holds the limits parsed from the new config.
func Check(mistakes []Mistake, working Working, file *crdt.Set) error {
	var all []error
	for _, m := range mistakes {
		if m.setting.isReplaced(working, file) {
			all = append(all, m.err(working, file))
		}
	}
	return errors.Join(all...)
}

func (m Mistake) err(working Working, file *crdt.Set) error {
	switch s := m.setting.(type) {
	case removedPlans:
		return s.err(m.text, working, file)
	case reusedVersion:
		return s.err(m.text, file)
	}
	return fmt.Errorf("%s. This mistake would replace a working value%s", m.text, detail(m.setting, working))
}

func detail(s Setting, working Working) string {
	if _, ok := s.(NoPlans); !ok {
		return ""
	}
	plans := strings.Join(working.plansInUse(), ", ")
	if working.Assigned == nil {
		return ": this node is starting or has no majority, so it cannot tell yet whether customers have the plan " + plans
	}
	return ": customers still have the plan " + plans
}

// plansInUse returns the sorted names of the working plans that have customers, or may have some.
func (w Working) plansInUse() []string {
	plans := slices.Sorted(maps.Keys(plansOf(w.Set)))
	if len(plans) == 0 || w.Assigned == nil {
		return plans
	}
	assigned := w.Assigned()
	return slices.DeleteFunc(plans, func(plan string) bool { return assigned[plan] == 0 })
}
