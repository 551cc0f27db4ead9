package clients

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
)

// misleading has the words of all errors that mean something to clients. They must go by the code
// and the reason instead.
const misleading = "nothing is at this path; nothing was changed; it has reached its maximum; the reservation expired; it is loading its data; " +
	"it is blocked: 7 tokens are more than the capacity of it; cost must be an integer from 1; it is keyed by user"

// reword replaces the detail of an error. One that means something to clients loses the words that
// say so, and any other gets all such words.
func reword(p api.Problem) api.Problem {
	p.Detail = "das geht leider nicht"
	if p.Code == api.CodeOther && p.Reason == "" {
		p.Detail = misleading
	}
	return p
}

// reworded returns the scenarios in which a client gets an error response, to be played with the
// same expectations and other words in every error.
func reworded(all []scenario) (out []scenario) {
	for _, s := range all {
		if slices.ContainsFunc(s.Steps, causesErrorResponse) {
			s.isReworded = true
			out = append(out, s)
		}
	}
	return out
}

func causesErrorResponse(s step) bool {
	if s.Block || s.Want["error"] == "invalid" || s.Want["reason"] == string(api.ReasonExceedsCapacity) {
		return true
	}
	return slices.ContainsFunc(s.Faults, func(f fault) bool {
		name, _, _ := strings.Cut(string(f), " ")
		return slices.Contains([]fault{internal, starting, crowded, gone, muddled, forgotten, orphaned, blocked, noRoom, noRoute, unready}, fault(name))
	})
}
