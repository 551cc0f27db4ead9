package audit

import (
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// output collects log lines, without their timestamps.
type output struct {
	mu   sync.Mutex
	text strings.Builder
}

func (o *output) Write(line []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	_, rest, _ := strings.Cut(string(line), " ")
	o.text.WriteString(rest)
	return len(line), nil
}

func (o *output) take() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.text.Reset()
	return o.text.String()
}

func newLog() (*Log, *output) {
	out := new(output)
	return New(slog.New(slog.NewTextHandler(out, nil))), out
}

func TestOmittedEventsAreReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log, out := newLog()
		ctx, stop := context.WithCancel(t.Context())
		go log.Run(ctx)
		flood := func(c Caller, events, wantLines int) {
			t.Helper()
			c.Log = log
			for range events {
				c.Record(Event{Action: Reset, Limit: "login", Amount: new(int64(2)), Routine: true})
			}
			if got := strings.Count(out.take(), "\n"); got != wantLines {
				t.Errorf("%+v: %d lines, want %d", c, got, wantLines)
			}
		}
		wantReport := func(fields string) {
			t.Helper()
			synctest.Wait()
			if got, want := out.take(), `level=INFO msg="audit: frequent events omitted" action=reset limit=login `+fields+" credential=api\n"; got != want {
				t.Errorf("got  %swant %s", got, want)
			}
		}
		flood(Caller{Credential: "api"}, 1000, linesPerPeriod)
		flood(Caller{Credential: "api", Actor: "ann"}, 1, 1)
		flood(Caller{Credential: "operator"}, 1, 1)
		time.Sleep(reportEvery)
		wantReport("amount=1980 omitted=990")

		time.Sleep(period)
		flood(Caller{Credential: "api"}, linesPerPeriod+1, linesPerPeriod)
		stop()
		wantReport("amount=2 omitted=1")
	})
}

func TestManyActorsDoNotFloodTheLog(t *testing.T) {
	log, out := newLog()
	for i := range 1000 {
		(&Caller{Log: log, Actor: fmt.Sprint("user-", i)}).Record(Event{Action: Refund, Routine: true})
	}
	if got := strings.Count(out.take(), "\n"); got != maxActors+linesPerPeriod || len(log.sources) != maxActors+1 {
		t.Errorf("%d lines from %d sources", got, len(log.sources))
	}
}

func TestActorIsBoundedText(t *testing.T) {
	for actor, want := range map[string]string{
		"علی\u200cرضا":                 "علی\u200cرضا",
		"José Núñez":                   "José Núñez",
		"ann\n\x1b[2J\xff\u202e":       "ann??[2J??",
		"a" + strings.Repeat("é", 100): "a" + strings.Repeat("é", 63),
	} {
		if got := printable(actor); got != want {
			t.Errorf("%q is logged as %q, want %q", actor, got, want)
		}
	}
}
