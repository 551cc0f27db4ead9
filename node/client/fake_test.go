package client_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/client"
)

func TestTheFakeAllowsDeniesAndFailsOnRequest(t *testing.T) {
	fake, ctx, request := new(client.Fake), t.Context(), client.Request{Limit: "api", Key: "a/b", Cost: 9}
	c, err := client.New(client.Config{Nodes: []string{"http://fake"}, OnFailure: client.FailClosed, Transport: fake})
	if err != nil {
		t.Fatal(err)
	}
	for _, reason := range []api.Reason{api.ReasonRateLimited, api.ReasonUndecided, api.ReasonBlocked, api.ReasonExceedsCapacity} {
		fake.Deny(reason, time.Second)
		if d, err := c.Decide(ctx, request); err != nil || d.Allowed || d.Reason != reason {
			t.Errorf("%s: %+v, %v", reason, d, err)
		}
	}
	fake.Fail()
	if _, err := c.Charge(ctx, "api", "ann", 1); !errors.Is(err, client.ErrUnavailable) {
		t.Errorf("a charge in an outage: %v", err)
	}
	fake.Allow()
	_, usageErr := c.Usage(ctx, request)
	_, reserveErr := c.WithReservation(ctx, request, 0, func(s *client.Scope) error { s.Report(4); return nil })
	if err := errors.Join(usageErr, reserveErr, c.Reset(ctx, "api", "ann")); err != nil {
		t.Fatal(err)
	}
	if calls := fake.Calls(); calls[0].Key != "a/b" || calls[7].Operation != "settle" || calls[7].Params.Get("used") != "4" {
		t.Errorf("the calls are %+v", calls)
	}
}

func TestTheFakeRejectsWhatANodeRejects(t *testing.T) {
	c, ctx := twoNodes(t, new(client.Fake).RoundTrip), t.Context()
	_, zero := c.Take(ctx, "api", "ann", 0)
	_, cost := c.Decide(ctx, client.Request{Limit: "api", Key: "ann", Cost: -1})
	_, amount := c.Decide(ctx, client.Request{Limit: "api", Key: "ann", Amounts: map[string]int64{"tokens": -1}})
	_, size := c.Decide(ctx, client.Request{Limit: "api", Key: "ann", Capacity: 5})
	_, ttl := c.WithReservation(ctx, alice, 2*time.Hour, func(*client.Scope) error { return nil })
	for i, err := range []error{zero, cost, amount, size, ttl} {
		if !errors.As(err, new(*client.CallError)) {
			t.Errorf("call %d: %v", i, err)
		}
	}
}
