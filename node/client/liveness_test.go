package client_test

import (
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestWaitersLeaveASilentNode(t *testing.T) {
	for name, test := range map[string]struct {
		health     []fakeNode // responses to the probes, used in rotation
		held, took time.Duration
		probes     int32
	}{
		"frozen":              {health: []fakeNode{hangs}, held: time.Hour, took: 6 * time.Second, probes: 2},
		"any response counts": {health: []fakeNode{cutsOff, isStarting}, held: 11 * time.Second, took: 11 * time.Second, probes: 5},
		"a short wait":        {health: []fakeNode{hangs}, held: time.Second, took: time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var probes atomic.Int32
				c := twoNodes(t, func(r *http.Request) (*http.Response, error) {
					switch {
					case r.URL.Path == "/healthz":
						return test.health[int(probes.Add(1)-1)%len(test.health)](r)
					case r.URL.Host == "a":
						return grants.after(test.held)(r)
					}
					return grants(r)
				})
				r, began := queued, time.Now()
				r.MaxWait = time.Minute
				var waiters sync.WaitGroup
				for range 3 {
					waiters.Go(func() {
						if d, err := c.Wait(t.Context(), r); err != nil || !d.Allowed || time.Since(began).Truncate(time.Second) != test.took {
							t.Errorf("%+v, %v after %v", d, err, time.Since(began))
						}
					})
				}
				waiters.Wait()
				time.Sleep(time.Minute)
				if probes.Load() != test.probes {
					t.Errorf("%d probes, want %d", probes.Load(), test.probes)
				}
			})
		})
	}
}
