// Package mistake describes the values of a config file that the parser has to ignore, and decides whether that would replace a working value.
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

// New returns a mistake in a setting. text has its position and the advice.
func New(text string, setting Setting) Mistake { return Mistake{text, setting} }

// Check returns an error with a line for each mistake of file that would replace a value of working.
func Check(mistakes []Mistake, working, file *crdt.Set) error {
	var all []error
	for _, m := range mistakes {
		if m.setting.isReplaced(working, file) {
			all = append(all, fmt.Errorf("%s. This mistake would replace a working value", m.text))
		}
	}
	return errors.Join(all...)
}
