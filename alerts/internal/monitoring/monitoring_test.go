package monitoring

import (
	"net/http"
	"net/http/httptest"
	"os"
	"regexp"
	"strings"
	"testing"
)

func TestEveryKindOfTimerIsSpedUp(t *testing.T) {
	for text, want := range map[string]string{
		"rate(x[1m] offset 1d)":   "rate(x[6000ms] offset 8640000ms)",
		"max_over_time(x[5m:1m])": "max_over_time(x[30000ms:6000ms])",
		"max_over_time(x[5m:])":   "max_over_time(x[30000ms:])",
		"keep_firing_for: 1m30s":  "keep_firing_for: 9000ms",
		"group_wait: 0s":          "group_wait: 0ms",
		"group_wait: 10s":         "group_wait: 4000ms",
		"group_interval: 15s":     "group_interval: 1500ms",
		"promised: 2m":            "promised: 2m",
	} {
		if got := faster(text); got != want {
			t.Errorf("%q becomes %q, want %q", text, got, want)
		}
	}
}

func TestRoutesLeadOnlyToTheInboxAndTheNodes(t *testing.T) {
	shipped, err := os.ReadFile("../../" + routesFile)
	if err != nil {
		t.Fatal(err)
	}
	text, err := localRoutes(shipped, Config{Nodes: map[string]string{"eu-1": "http://127.0.0.1:1"}}, "http://127.0.0.1:2")
	if err != nil {
		t.Fatal(err)
	}
	if left := regexp.MustCompile(`.*(example|_file|email|edge-\d).*`).FindAll(text, -1); left != nil {
		t.Errorf("left of the shipped addresses: %q", left)
	}
	for _, want := range []string{"node = eu-1", "url: http://127.0.0.1:1/-/failover", "url: http://127.0.0.1:2/pagerduty", "api_url: http://127.0.0.1:2/slack"} {
		if !strings.Contains(string(text), want) {
			t.Errorf("no %q in:\n%s", want, text)
		}
	}
}

func TestAGroupIsOneIncidentUntilItResolves(t *testing.T) {
	var s Stack
	for _, action := range []string{"trigger", "trigger", "resolve", "resolve", "trigger"} {
		s.inbox.addEvent(pagerDutyEvent{Key: "partition", Action: action})
	}
	for range 2 * maxKept { // warnings do not displace incidents
		s.inbox.addPost(slackPost{Attachments: make([]struct{ Title, Text string }, 1)})
	}
	if got := s.Incidents(); len(got) != 2 || got[0].Resolved || !got[1].Resolved {
		t.Errorf("got %+v, want an open incident and a resolved one", got)
	}
	if got := len(s.messages()); got != maxKept {
		t.Errorf("%d messages are kept, want %d", got, maxKept)
	}
}

func TestDetailsMayBeTextOrObjects(t *testing.T) {
	for _, details := range []string{`"Resolved: eu is cut off\n"`, `{"Resolved": "eu is cut off"}`} {
		var s Stack
		event := `{"event_action": "trigger", "payload": {"custom_details": {"firing": [{}], "alerts": ` + details + `}}}`
		s.inbox.handler().ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/pagerduty", strings.NewReader(event)))
		if got := s.Incidents(); len(got) != 1 || got[0].First.Text != "Resolved: eu is cut off\n" {
			t.Errorf("%s gives %+v", details, got)
		}
	}
}
