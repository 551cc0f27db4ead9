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

// Check returns an error with one line for each mistake that would replace a working value. working holds the limits currently in use, and file those
// parsed from the new config.
func Check(mistakes []Mistake, working, file *crdt.Set) error {
	var all []error
	for _, m := range mistakes {
		if m.setting.isReplaced(working, file) {
			all = append(all, fmt.Errorf("%s. This mistake would replace a working value", m.text))
		}
	}
	return errors.Join(all...)
}
