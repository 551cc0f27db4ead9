package deploy_test

import (
	"context"
	"fmt"
	"net/http"
	"regexp"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

// HAProxy has the option that the manual names for a load balancer in front of the nodes.
func TestACanceledWaiterLeavesTheQueueBehindHAProxy(t *testing.T) {
	w := newProxied(t, &proxied[1], tier.Tool(t, "haproxy"))
	option := regexp.MustCompile("HAProxy needs `(.+?)`").FindStringSubmatch(deployed(t, "../docs/reference/http-queues.md"))
	if option == nil {
		t.Fatal("the manual names no option for HAProxy")
	}
	n := process.Start(t, process.Options{Config: "limits: [{name: slots, capacity: 1, in_flight: true}]"})
	w.shipped = fmt.Sprintf("listen nodes\n mode http\n timeout connect 5s\n timeout client 11m\n timeout server 11m\n %s\n bind %s\n server a %s\n",
		option[1], w.url[len("http://"):], n.HTTP)
	w.with()
	if r := w.call(from("127.0.0.2"), "POST", "/v1/reserve/slots/a?ttl=10m", ""); r.status != 200 {
		t.Fatalf("taking the only slot: %+v", r)
	}

	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	wait, err := http.NewRequestWithContext(ctx, http.MethodPost, w.url+"/v1/wait/reserve/slots/a", nil)
	if err != nil {
		t.Fatal(err)
	}
	wait.Header.Set("X-RateLimit-Wait", "10m")
	go func() {
		if resp, err := http.DefaultClient.Do(wait); err == nil {
			_ = resp.Body.Close()
		}
	}()
	const waiters = `openclaw_waiters{bucket="slots"}`
	n.Eventually(patience, "has a waiter", func() bool { return n.Metric(waiters) == 1 })
	cancel()
	n.Eventually(patience, "has no waiter", func() bool { return n.Metric(waiters) == 0 })
}
