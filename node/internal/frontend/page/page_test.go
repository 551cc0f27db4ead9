package page_test

import (
	"net/http/httptest"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/internal/frontend/page"
)

// fetched is the page and all that it asks for, by name, as a browser finds it.
func fetched(t *testing.T) map[string]*httptest.ResponseRecorder {
	files, names := map[string]*httptest.ResponseRecorder{}, []string{"page.html"}
	for i := 0; i < len(names); i++ {
		name := names[i]
		if files[name] != nil {
			continue
		}
		files[name] = httptest.NewRecorder()
		if !page.Serve(files[name], name) {
			t.Fatalf("there is no %s", name)
		}
		for _, m := range regexp.MustCompile(`"(?:page|\.)/([^"]+)"`).FindAllStringSubmatch(files[name].Body.String(), -1) {
			names = append(names, m[1])
		}
	}
	return files
}

// An operator may look from afar, over a bad line, while nothing else can be reached.
func TestThePageIsSmallAndLoadsNothingFromElsewhere(t *testing.T) {
	size := 0
	for name, w := range fetched(t) {
		const head = 500 // bytes
		size += w.Body.Len() + head
		text := strings.NewReplacer("http://www.w3.org/2000/svg", "", `runbook = "https://`, "").Replace(w.Body.String())
		if strings.Contains(text, "://") || regexp.MustCompile(`innerHTML|insertAdjacentHTML|eval\(| style="| on\w+="`).MatchString(text) {
			t.Errorf("%s names another address, or makes code of text", name)
		}
		if policy := w.Header().Get("Content-Security-Policy"); !strings.Contains(policy, "default-src 'none'") || strings.Contains(policy, "unsafe") {
			t.Errorf("%s: Content-Security-Policy: %s", name, policy)
		}
	}
	t.Logf("%d bytes", size)
	if size > 115_000 {
		t.Errorf("%d bytes over the wire, want at most 115,000", size)
	}
}

func TestTheRunbookHasWhatThePageNames(t *testing.T) {
	runbook, err := os.ReadFile("../../../../alerts/RUNBOOK.md")
	if err != nil {
		t.Fatal(err)
	}
	text := fetched(t)["wrong.js"].Body.String()
	findings, _ := filepath.Glob("../../diagnostics/findings/*.go") // the page shows those too
	for _, path := range findings {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text += string(source)
	}
	alerts := regexp.MustCompile(`OpenClaw[A-Z]\w+`).FindAllString(text, -1)
	for _, alert := range alerts {
		if !strings.Contains(string(runbook), "\n## "+alert+"\n") {
			t.Errorf("the runbook has no section %s", alert)
		}
	}
	if len(alerts) < 10 {
		t.Errorf("only %d alerts", len(alerts))
	}
}
