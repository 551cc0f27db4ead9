package monitoring

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/goccy/go-yaml"
)

// The inbox keeps the newest incidents and messages, up to maxKept of each.
const (
	maxKept = 20
	maxBody = 1 << 20 // bytes
)

// Message is a notification, as Alertmanager rendered it from the templates.
type Message struct {
	At    time.Time `json:"at"`
	Title string    `json:"title"`
	Text  string    `json:"text"`
}

// Incident is what PagerDuty makes of the events of one alert group, until the group resolves.
type Incident struct {
	First    Message `json:"first"`  // wakes the person on call
	Latest   Message `json:"latest"` // of the later events, if any
	Resolved bool    `json:"resolved"`

	key string
}

// inbox stands in for PagerDuty and Slack.
type inbox struct {
	mu        sync.Mutex // guards the rest
	incidents []Incident // newest first
	messages  []Message  // newest first
}

type pagerDutyEvent struct {
	Key     string `json:"dedup_key"`
	Action  string `json:"event_action"`
	Payload struct {
		Summary string
		Details struct{ Alerts detail } `json:"custom_details"`
	}
}

// detail is the text of a PagerDuty detail. Since version 0.30, Alertmanager sends a text that is
// valid YAML as the value that it denotes.
type detail string

// UnmarshalJSON turns such a value back into YAML.
func (d *detail) UnmarshalJSON(value []byte) error {
	if json.Unmarshal(value, (*string)(d)) == nil {
		return nil
	}
	text, err := yaml.JSONToYAML(value)
	*d = detail(text)
	return err
}

type slackPost struct {
	Attachments []struct{ Title, Text string }
}

func (in *inbox) handler() http.Handler {
	mux := http.NewServeMux()
	mux.Handle("POST /pagerduty", accept(in.addEvent))
	mux.Handle("POST /slack", accept(in.addPost))
	return mux
}

func accept[T any](add func(T)) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var body T
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxBody)).Decode(&body); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		add(body)
		_, _ = io.WriteString(w, "ok") // Alertmanager expects this of Slack
	}
}

func (in *inbox) addEvent(e pagerDutyEvent) {
	in.mu.Lock()
	defer in.mu.Unlock()
	m := Message{time.Now(), e.Payload.Summary, string(e.Payload.Details.Alerts)}
	open := slices.IndexFunc(in.incidents, func(i Incident) bool { return i.key == e.Key && !i.Resolved })
	switch {
	case open >= 0:
		in.incidents[open].Latest = m
		in.incidents[open].Resolved = e.Action == "resolve"
	case e.Action == "trigger":
		in.incidents = prepend(in.incidents, Incident{First: m, key: e.Key})
	}
}

func (in *inbox) addPost(p slackPost) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, a := range p.Attachments {
		in.messages = prepend(in.messages, Message{time.Now(), a.Title, a.Text})
	}
}

func prepend[T any](list []T, v T) []T {
	return slices.Insert(list[:min(len(list), maxKept-1)], 0, v)
}

// Incidents returns the newest incidents, newest first.
func (s *Stack) Incidents() []Incident {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	return slices.Clone(s.inbox.incidents)
}

func (s *Stack) messages() []Message {
	s.inbox.mu.Lock()
	defer s.inbox.mu.Unlock()
	return slices.Clone(s.inbox.messages)
}
