package main

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"
)

// The middleware plays the same file, in testnet/internal/frameworks. The first segment of a path names the limit.
func TestProxiesEnforceTheExampleLimits(t *testing.T) {
	text, err := os.ReadFile("../../node/client/testdata/example.json")
	if err != nil {
		t.Fatal(err)
	}
	var example struct {
		Limits    []string
		Scenarios []struct {
			Name  string
			Steps []struct {
				Path            string
				Headers, Fields map[string]string
				Want            []int
			}
		}
	}
	if err := json.Unmarshal(text, &example); err != nil {
		t.Fatal(err)
	}
	noRefill := regexp.MustCompile(`window: minute|refill_rate: [^,}]+`) // so that the results do not depend on the time
	eachProxy(t, func(w *proxiedAPI) {
		w.limits = "limits: [" + noRefill.ReplaceAllString(strings.Join(example.Limits, ", "), "refill_rate: 1/d") + "]"
		address, _ := w.startNode(false)
		limit := ""
		for i, s := range example.Scenarios {
			if next := strings.Split(s.Steps[0].Path, "/")[1]; next != limit {
				limit = next
				w.with(append([]string{w.node, address, "per-ip", limit}, longTimeouts...)...)
			}
			for _, step := range s.Steps {
				var headers []string
				for name, value := range step.Headers {
					headers = append(headers, name, strings.ReplaceAll(value, "$K", fmt.Sprint("key", i)))
				}
				var r reply
				for n, want := range step.Want {
					if r = w.call(from(fmt.Sprint("127.0.2.", i+1)), "GET", strings.TrimPrefix(step.Path, "/"+limit), "", headers...); r.status != want {
						w.Fatalf("%s: request %d of %+v: %+v", s.Name, n+1, step, r)
					}
				}
				for name, want := range step.Fields {
					if !regexp.MustCompile(want).MatchString(r.header.Get(name)) {
						w.Errorf("%s: %+v: %s is %q", s.Name, step, name, r.header.Get(name))
					}
				}
			}
		}
	})
}
