package deploy_test

import (
	"encoding/json"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/nodetest"
)

// Each request has one line, with its final status, whatever the visitor sends.
func TestProxiesWriteAnAccessLogForBans(t *testing.T) {
	eachProxy(t, func(w *proxiedAPI) {
		w.logsRequests()
		if w.program == "nginx" {
			basic := *w.proxy
			basic.file = "nginx-basic.conf"
			newProxied(w.T, &basic, w.binary).logsRequests()
		}
	})
}

func (w *proxiedAPI) logsRequests() {
	const uri, agent = "/a%0A?b=c", `x","status":200,"remote_addr":"192.0.2.1\`
	edits := []string{"#log ", "", "/var/log/" + w.program, w.dir}
	if w.program == "traefik" {
		flags := regexp.MustCompile(`--\S*accesslog\S+`).FindAllString(strings.ReplaceAll(w.shipped, "/var/log/traefik", w.dir), -1)
		logging, args := *w.proxy, w.args
		logging.args = func(dir, front string) []string { return append(args(dir, front), flags...) }
		w.proxy = &logging
	}
	if w.file == "nginx.conf" { // the redirect to a page must not change the logged method
		edits = append(edits, w.pageRecipes()[0]...)
	}
	w.with(append(edits, longTimeouts...)...)
	var lines []string
	for i := range 4 {
		w.call(from("127.0.0.2"), "POST", uri, "body", "User-Agent", agent)
		// A proxy logs a request after it has responded, so the next one could overtake it.
		nodetest.Eventually(w, "the log has the request", func() bool {
			file, _ := os.ReadFile(filepath.Join(w.dir, "openclaw-site.log"))
			text := string(file)
			if w.program == "haproxy" {
				text = w.log.String()
			}
			lines = slices.DeleteFunc(strings.Split(text, "\n"), func(line string) bool { return !strings.Contains(line, "127.0.0.2") })
			return len(lines) == i+1
		})
	}
	for i, line := range lines {
		var logged struct{ Status, DownstreamStatus json.Number }
		if err := json.Unmarshal([]byte(line), &logged); err != nil {
			w.Fatalf("%v: %s", err, line)
		}
		hasRequest := strings.Contains(line, `"POST`) && strings.Contains(line, uri) && strings.Contains(line, `192.0.2.1\\"`)
		if want := []json.Number{"200", "200", "200", "429"}[i]; logged.Status+logged.DownstreamStatus != want || !hasRequest {
			w.Errorf("line %d: %s, want the request with the status %s", i, line, want)
		}
	}
}
