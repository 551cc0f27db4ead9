package api

import (
	"encoding/json"
	"strings"
)

// Lines is a list of one-line messages, joined by newlines. In JSON it is an array of strings.
// Unlike a slice, it keeps a struct comparable.
type Lines string

// LinesOf joins messages.
func LinesOf(messages []string) Lines { return Lines(strings.Join(messages, "\n")) }

// List returns the messages.
func (l Lines) List() []string {
	if l == "" {
		return []string{}
	}
	return strings.Split(string(l), "\n")
}

// MarshalJSON writes an array of strings.
func (l Lines) MarshalJSON() ([]byte, error) { return json.Marshal(l.List()) }

// UnmarshalJSON reads an array of strings.
func (l *Lines) UnmarshalJSON(data []byte) error {
	var messages []string
	if err := json.Unmarshal(data, &messages); err != nil {
		return err
	}
	*l = LinesOf(messages)
	return nil
}
