package client_test

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/client"
)

func TestAHeldJobIsRateLimitedOnlyByANode(t *testing.T) {
	for how, want := range map[string]string{"deadline": "rate_limited, 2 calls", "outage": "degraded, 2 calls", "cancel": "canceled, 1 calls", "close": "degraded, 1 calls"} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			node := fakeNode(func(r *http.Request) (*http.Response, error) {
				switch {
				case calls.Add(1) == 1:
					return grants.after(time.Minute)(r)
				case how == "outage":
					return isStarting(r)
				}
				return deniesFor(1000)(r)
			})
			c, _ := client.New(client.Config{Nodes: []string{"http://a"}, OnFailure: client.FailOpen, MaxWaits: 1, Transport: node})
			var jobs sync.WaitGroup
			jobs.Go(func() { c.Wait(t.Context(), queued) })
			synctest.Wait()
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			var got string
			jobs.Go(func() {
				switch d, err := c.Wait(ctx, queued); {
				case errors.Is(err, context.Canceled):
					got = "canceled"
				case err != nil || d.Allowed:
					t.Errorf("%s: %+v, %v", how, d, err)
				case d.Degraded:
					got = "degraded"
				default:
					got = string(d.Reason)
				}
			})
			synctest.Wait()
			switch how {
			case "cancel":
				cancel()
			case "close":
				c.Close()
			}
			jobs.Wait()
			c.Close()
			if got = fmt.Sprintf("%s, %d calls", got, calls.Load()); got != want {
				t.Errorf("%s: %s, want %s", how, got, want)
			}
		})
	}
}

func TestABurstOfSettlementsIsBoundedAndAwaited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running, ended atomic.Int32
		c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
			if !strings.Contains(r.URL.Path, "/settle/") {
				return grants(r)
			}
			defer ended.Add(1)
			defer running.Add(-1)
			if running.Add(1) > 48 {
				t.Error("too many settlements at once")
			}
			return grants.after(90 * time.Millisecond)(r)
		})
		var scopes sync.WaitGroup
		for range 2000 {
			scopes.Go(func() { c.WithReservation(t.Context(), queued, 0, noWork) })
		}
		scopes.Wait()
		if ended.Load() != 2000 {
			t.Error("the scopes have ended after", ended.Load(), "settlements")
		}
	})
}

func TestTheFakeRecordsReports(t *testing.T) {
	fake := new(client.Fake)
	_, err := twoNodes(t, fake.RoundTrip).ReportRemaining(t.Context(), queued, -5)
	if calls := fake.Calls(); err != nil || calls[0].Operation != "report" || calls[0].Params.Get("remaining") != "-5" {
		t.Errorf("%+v, %v", calls, err)
	}
}
