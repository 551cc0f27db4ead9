package ctl

import (
	"context"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// slowNode sends a body of blanks, one after each pause, and then {}. It runs in virtual time.
type slowNode struct {
	blanks int
	pause  time.Duration
	isHung bool // it does not answer health checks
}

func (n slowNode) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.URL.Path == "/healthz" && !n.isHung {
		n.blanks = 0
	}
	body, w := io.Pipe()
	go func() {
		defer w.Close()
		for range n.blanks {
			select {
			case <-time.After(n.pause):
				_, _ = io.WriteString(w, " ")
			case <-r.Context().Done():
				w.CloseWithError(r.Context().Err())
				return
			}
		}
		_, _ = io.WriteString(w, "{}")
	}()
	return &http.Response{StatusCode: http.StatusOK, Body: body}, nil
}

func TestOnlyAnExplicitTimeoutEndsProgress(t *testing.T) {
	for _, c := range []struct {
		line string
		node slowNode
		want string // in the error
	}{
		{"ratings --export -", slowNode{blanks: 60, pause: time.Minute}, ""},
		{"ratings --export -", slowNode{blanks: 1, pause: time.Hour}, "within 15m"},
		{"ratings --export - --timeout 10s", slowNode{blanks: 14, pause: time.Minute}, ""},
		{"ratings --export - --timeout 10s", slowNode{blanks: 60, pause: time.Minute}, "within 15m"},
		{"ratings --export - --timeout 2h", slowNode{blanks: 1, pause: time.Hour}, ""},
		{"snapshot", slowNode{blanks: 1, pause: 5 * time.Minute}, ""},
		{"snapshot", slowNode{blanks: 1, pause: 5 * time.Minute, isHung: true}, "within 10s"},
		{"snapshot", slowNode{blanks: 1, pause: time.Hour}, "not finished within 15m"},
		{"snapshot --timeout 10s", slowNode{blanks: 1, pause: 5 * time.Minute}, "within 10s"},
	} {
		synctest.Test(t, func(t *testing.T) {
			program := Program()
			command, err := program.Parse(strings.Fields(c.line))
			if err != nil {
				t.Fatal(err)
			}
			s := &session{ctx: context.Background(), out: io.Discard, base: "http://node", who: new(identity), http: &http.Client{Transport: c.node},
				timeout: program.Struct.(*flags).Timeout, hasDefaultTimeout: command.IsDefault("timeout")}
			err = command.Struct.(interface{ Run(*session) error }).Run(s)
			if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
				t.Errorf("%s, with %+v: got %v, want %q", c.line, c.node, err, c.want)
			}
		})
	}
}
