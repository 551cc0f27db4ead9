package chart

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	allowance = 1_000_000
	limits    = `limits: [{name: metered, key: {header: X-Org}, capacity: 1000000, window: lifetime},
		{name: paid, key: {header: X-Org}, capacity: 1000000, window: lifetime, strict: true}`
)

// customer takes from one bucket, on one kept connection to the Service.
type customer struct {
	bucket string // LIMIT/KEY
	strict bool
	ledger int // takes that were allowed
	unsure int // takes that may have been charged, and cannot be repeated

	mu       sync.Mutex // guards failures
	failures []error
}

func newCustomers() (all []*customer) {
	for _, name := range []string{"acme", "globex", "initech"} {
		all = append(all, &customer{bucket: "paid/" + name, strict: true}, &customer{bucket: "metered/" + name})
	}
	return all
}

// serveCustomers sends takes until stop is called or the test ends.
func (r *release) serveCustomers() (stop func()) {
	ctx, cancel := context.WithCancel(r.Context())
	var running sync.WaitGroup
	for _, c := range r.customers {
		running.Go(func() { r.serve(ctx, c) })
	}
	r.Cleanup(running.Wait)
	return func() {
		cancel()
		running.Wait()
	}
}

// serve repeats a strict take until it is decided, and compares its balance with the ledger.
func (r *release) serve(ctx context.Context, c *customer) {
	service := connection{dial: r.dialService}
	defer service.close()
	for token := r.token(); ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
		path := "/v1/take/" + c.bucket
		if c.strict {
			path += fmt.Sprint("?idempotency_key=order-", c.ledger)
		}
		var decision struct{ Remaining int }
		if err := service.call(r.Context(), "POST "+path, token, &decision); err != nil {
			c.fail(err)
			time.Sleep(200 * time.Millisecond)
			token = r.token() // each installation has its own
			continue
		}
		c.ledger++
		if !c.strict {
			continue
		}
		r.charged.Add(1)
		if decision.Remaining != allowance-c.ledger {
			r.Errorf("%s has used %d, but is charged for %d", c.bucket, c.ledger, allowance-decision.Remaining)
			return
		}
	}
}

func (c *customer) fail(err error) {
	if !c.strict && errors.Is(err, errNoResponse) {
		c.unsure++
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.failures = append(c.failures, fmt.Errorf("%s %s: %w", time.Now().UTC().Format("15:04:05.000"), c.bucket, err))
}

// newFailures returns the calls that have failed since it was last called.
func (c *customer) newFailures() (failures []error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	failures, c.failures = c.failures, nil
	return failures
}

// token is the API token that the chart has generated, or empty before that.
func (r *release) token() string {
	secret, err := r.api.Secrets("default").Get(r.Context(), "openclaw-edge", meta.GetOptions{})
	if err != nil {
		return ""
	}
	return string(secret.Data["OPENCLAW_API_TOKEN"])
}

// connection is kept until a response says Connection: close. Unlike Go's client, it neither
// watches an idle connection nor repeats a request, so a node that closes it unannounced always
// fails a call, and not only in a rare race.
type connection struct {
	dial func(context.Context) (net.Conn, error)
	conn net.Conn
}

var errNoResponse = errors.New("no response")

// call sends a request such as "GET /path", and decodes a response with status 200.
func (c *connection) call(ctx context.Context, request, token string, result any) (err error) {
	deadline := time.Now().Add(5 * time.Second)
	if c.conn == nil {
		ctx, cancel := context.WithDeadline(ctx, deadline)
		defer cancel()
		if c.conn, err = c.dial(ctx); err != nil {
			return err
		}
	}
	c.conn.SetDeadline(deadline)
	fmt.Fprintf(c.conn, "%s HTTP/1.1\r\nHost: openclaw-edge\r\nAuthorization: Bearer %s\r\nContent-Length: 0\r\n\r\n", request, token)
	var body []byte
	response, err := http.ReadResponse(bufio.NewReader(c.conn), nil)
	if err == nil {
		body, err = io.ReadAll(response.Body)
	}
	if err != nil || response.Close {
		c.close()
	}
	if err != nil {
		return fmt.Errorf("%w: %w", errNoResponse, err)
	}
	if response.StatusCode != http.StatusOK {
		return fmt.Errorf("%s: %s", response.Status, body)
	}
	return json.Unmarshal(body, result)
}

func (c *connection) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// checkLedgers waits until each pod has the counts of the customers, which must have stopped.
func (r *release) checkLedgers(replicas int) {
	r.Helper()
	for i := range replicas {
		pod, err := r.api.Pods("default").Get(r.Context(), podName(i), meta.GetOptions{})
		r.must(err)
		direct := connection{dial: func(ctx context.Context) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "tcp", pod.Status.PodIP+":8080")
		}}
		for _, c := range r.customers {
			r.eventually("the counts equal the ledgers", func() error {
				var state struct{ Used float64 }
				err := direct.call(r.Context(), "GET /v1/buckets/"+c.bucket, r.token(), &state)
				if err == nil && (state.Used < float64(c.ledger) || state.Used > float64(c.ledger+c.unsure)) {
					return fmt.Errorf("%s charges %s for %v takes, but %d were allowed and %d had no response", pod.Name, c.bucket, state.Used, c.ledger, c.unsure)
				}
				return err
			})
		}
		direct.close()
	}
}
