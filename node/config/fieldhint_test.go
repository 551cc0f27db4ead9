package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestFieldsOfOtherRateLimitersGetAHint(t *testing.T) {
	for text, want := range map[string]string{
		"limits: [{burst: 1}]":                 `"burst" (did you mean capacity?)`,
		"limits: [{rate: 1}]":                  `"rate" (did you mean refill_rate?)`,
		"limits: [{rate: 1, window: day}]":     `"rate" (did you mean capacity?)`,
		"limits: [{in_flight: true, rate: 1}]": `"rate" (did you mean capacity?)`,
		"limits: [{bucket_capacity: 1}]":       `"bucket_capacity" (did you mean capacity?)`,
		"limits: [{dryRun: true}]":             `"dryRun" (did you mean shadow?)`,
		"bucket_capacity: 1":                   `"bucket_capacity" (did you mean capacity, in an entry of limits?)`,
		"refill_rate: 1":                       `"refill_rate" (did you mean refill_rate, in an entry of limits?)`,
		"limit: []":                            `"limit" (did you mean limits?)`,
		"gossip: {rate: 1}":                    `"rate"`,
	} {
		if _, _, err := Parse("edge.yaml", []byte(text)); !strings.Contains(fmt.Sprint(err), want+"; expected one of") {
			t.Errorf("%s: got %v, want %s", text, err, want)
		}
	}
}

func TestOnlyTheFirstUnknownLimitsGetASuggestion(t *testing.T) {
	text := "limits: [{name: orders, capacity: 1, refill_rate: 1}]\ngroups:\n"
	for i := range 100 {
		text += fmt.Sprintf("  g%d: [order]\n", i)
	}
	_, _, err := Parse("edge.yaml", []byte(text))
	problems, suggestions := strings.Count(fmt.Sprint(err), "unknown limit"), strings.Count(fmt.Sprint(err), "did you mean orders?")
	if problems != 100 || suggestions != 20 {
		t.Errorf("got %d problems and %d suggestions, want 100 and 20", problems, suggestions)
	}
}

func TestASyntaxErrorNamesTheBracketThatIsNotClosed(t *testing.T) {
	const rest = "  - {name: b, capacity: 1, refill_rate: 1}\nratings: {limit: b}\npersist:\n  redis: {url: redis://:${PASSWORD}@redis.example}\n"
	_, _, err := Parse("edge.yaml", []byte("limits:\n  - {name: a, capacity: 1, refill_rate: 1, backup: {capacity: 1, refill_rate: 1}\n"+rest))
	if !strings.HasSuffix(fmt.Sprint(err), "; the { in line 2 is not closed") {
		t.Errorf("without a brace: %v", err)
	}
	_, _, err = Parse("edge.yaml", []byte("{\n  cluster: @shop,\n  limits: []\n}\n"))
	if text := fmt.Sprint(err); !strings.Contains(text, "invalid YAML") || strings.Contains(text, "not closed") {
		t.Errorf("with all braces: %v", err)
	}
}
