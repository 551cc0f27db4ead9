// Package mistake describes invalid values that the config parser ignores, and detects when ignoring one would replace a value that currently works.
package mistake

import (
	"errors"
	"fmt"

	"github.com/openclaw/edge/crdt"
)

// Mistake is an invalid or empty value in a config file that still loads.
type Mistake struct {
	text    string
	setting Setting
}

// New returns a Mistake that affects setting. text is the message for the user, with the position in the file and advice.
func New(text string, setting Setting) Mistake { return Mistake{text, setting} }

// Working is what a config file is compared with.
type Working struct {
	*crdt.Set                       // the limits currently in use
	Assigned  func() map[string]int // returns the number of customers of each plan; nil: not known yet, so any plan may have some
}

// Check returns an error with one line for each mistake that would replace a working value. file holds the limits parsed from the new config.
func Check(mistakes []Mistake, working Working, file *crdt.Set) error {
	var all []error
	for _, m := range mistakes {
		if m.setting.isReplaced(working, file) {
			all = append(all, fmt.Errorf("%s. This mistake would replace a working value%s", m.text, detail(m.setting)))
		}
	}
	return errors.Join(all...)
}

func detail(s Setting) string {
	if _, ok := s.(NoPlans); ok {
		return ": a plan that customers may still have"
	}
	return ""
}
