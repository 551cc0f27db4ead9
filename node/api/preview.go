package api

import (
	"fmt"
	"strings"
)

// PreviewRequest is the body of POST /-/preview: the replicated settings of a config file.
type PreviewRequest struct {
	Limits  []byte   `json:"limits"` // the limits and the file's version; see crdt.Set.Bytes
	Discard []string `json:"discard,omitempty"`
	File    string   `json:"file,omitempty"` // a name for messages
}

// Preview is the answer to POST /-/preview: what a reload of a file would do now.
type Preview struct {
	Node       string         `json:"node"`
	Version    uint64         `json:"version"`              // of the active limits
	Active     []byte         `json:"active,omitempty"`     // those limits, encoded like PreviewRequest.Limits
	Limits     []LimitPreview `json:"limits"`               // of the cluster and of the file, sorted by name
	Rejection  string         `json:"rejection,omitempty"`  // why the node would reject the file
	Incomplete string         `json:"incomplete,omitempty"` // why the figures may be too low
}

// LimitPreview is the effect of an edit on one limit. All figures count keys.
type LimitPreview struct {
	Name    string   `json:"name"`
	Changes []string `json:"changes,omitempty"`

	Usage         Kept `json:"usage"`
	PreviousUsage Kept `json:"previous_usage"` // in the previous window, which an export can still read
	Credits       Kept `json:"credits"`        // top-ups in the present window
	Plans         Kept `json:"plans"`
	Blocks        Kept `json:"blocks"`
	Overrides     Kept `json:"overrides"`

	Denied int `json:"denied"` // keys with usage that can take a token now, and cannot after the edit
}

// Kept counts the keys that have some kind of data, by what an edit does to it.
type Kept struct {
	Keep int `json:"keep"`
	Lose int `json:"lose"`
}

// Add counts one key.
func (k *Kept) Add(isKept bool) {
	if isKept {
		k.Keep++
	} else {
		k.Lose++
	}
}

// Figures returns a sentence for each kind of data that exists.
func (l *LimitPreview) Figures() []string { return l.sentences(false) }

// Losses is like Figures, but leaves out the kinds of data that no key loses.
func (l *LimitPreview) Losses() []string { return l.sentences(true) }

func (l *LimitPreview) sentences(onlyLosses bool) (sentences []string) {
	for _, kind := range []struct {
		name string
		Kept
	}{
		{"usage", l.Usage}, {"usage of the previous window", l.PreviousUsage}, {"credits", l.Credits},
		{"plans", l.Plans}, {"blocks", l.Blocks}, {"overrides", l.Overrides},
	} {
		var parts []string
		if kind.Lose > 0 {
			parts = append(parts, keysThat(kind.Lose, "lose"))
		}
		if kind.Keep > 0 && (kind.Lose > 0 || !onlyLosses) {
			parts = append(parts, keysThat(kind.Keep, "keep"))
		}
		if parts != nil {
			sentences = append(sentences, strings.Join(parts, " and ")+" "+kind.name)
		}
	}
	return sentences
}

func keysThat(count int, verb string) string {
	if count == 1 {
		return "1 key " + verb + "s"
	}
	return fmt.Sprintf("%d keys %s", count, verb)
}
