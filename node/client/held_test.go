package client_test

import (
	"context"
	"errors"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

func TestAHeldJobEndsWithoutARequest(t *testing.T) {
	for how, took := range map[string]time.Duration{"deadline": time.Second, "cancel": 0, "close": 0} {
		synctest.Test(t, func(t *testing.T) {
			var calls atomic.Int32
			node := fakeNode(func(r *http.Request) (*http.Response, error) {
				calls.Add(1)
				return grants.after(time.Minute)(r)
			})
			c, _ := client.New(client.Config{Nodes: []string{"http://a"}, OnFailure: client.FailOpen, MaxWaits: 1, Transport: node})
			var jobs sync.WaitGroup
			jobs.Go(func() { c.Wait(t.Context(), queued) })
			synctest.Wait()
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			jobs.Go(func() {
				r, began := queued, time.Now()
				r.MaxWait = time.Millisecond
				d, err := c.Wait(ctx, r)
				denied := err == nil && !d.Allowed && !d.Degraded && d.Reason == api.ReasonRateLimited
				if time.Since(began) != took || denied == (how == "cancel") || errors.Is(err, context.Canceled) == denied {
					t.Errorf("%s: %+v, %v after %v", how, d, err, time.Since(began))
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
			if calls.Load() != 1 {
				t.Errorf("%s: %d calls", how, calls.Load())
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
