package webhook

import (
	"bytes"
	"context"
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/persist/dial"
)

const (
	requestTimeout = 10 * time.Second
	maxRetryAfter  = time.Hour // so that one wrong header cannot stop delivery until the window has ended
	maxResponse    = 64 << 10  // the maximum bytes of a response that are drained, so that the connection can be reused
)

// newClient returns a client that follows no redirects. transport may be nil.
func newClient(transport http.RoundTripper) *http.Client {
	if transport == nil {
		t := new(dial.Dialer).Transport()
		t.ForceAttemptHTTP2 = false
		t.MaxIdleConnsPerHost = maxInFlight
		t.IdleConnTimeout = time.Minute
		t.MaxResponseHeaderBytes = maxResponse
		transport = t
	}
	return &http.Client{Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }}
}

// message is one request.
type message struct {
	id string
	payload
}

// post sends a message once. The error contains neither the URL nor the response body, which may
// hold credentials.
func post(ctx context.Context, client *http.Client, to *config.Webhook, m *message) error {
	body, err := json.Marshal(m.payload)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, string(to.URL), bytes.NewReader(body))
	if err != nil {
		return errors.New("the URL is invalid")
	}
	now := strconv.FormatInt(time.Now().Unix(), 10)
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("User-Agent", "openclaw-edge")
	request.Header.Set("Webhook-Id", m.id)
	request.Header.Set("Webhook-Timestamp", now)
	request.Header.Set("Webhook-Signature", sign(to.Keys, m.id+"."+now+"."+string(body)))

	response, err := client.Do(request)
	if err != nil {
		return withoutURL(err)
	}
	_, _ = io.CopyN(io.Discard, response.Body, maxResponse) // only the status counts
	_ = response.Body.Close()
	if response.StatusCode/100 == 2 {
		return nil
	}
	return statusError{response.StatusCode, parseRetryAfter(response.Header.Get("Retry-After"), time.Now())}
}

// statusError is a response other than 2xx.
type statusError struct {
	status     int
	retryAfter time.Duration
}

// rejectionOf returns the statusError in an error from post, or the zero value if there is none.
func rejectionOf(err error) (rejected statusError) {
	errors.As(err, &rejected)
	return rejected
}

func (e statusError) Error() string {
	text := fmt.Sprintf("the receiver responded with status %d", e.status)
	if e.status/100 == 3 {
		text += "; redirects are not followed, so set webhook.url to the final address"
	}
	return text
}

// isOverload reports whether the response means that the receiver as a whole is overloaded, rather
// than that one event failed.
func (e statusError) isOverload() bool {
	switch e.status {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusGatewayTimeout:
		return true
	}
	return e.status == http.StatusServiceUnavailable && e.retryAfter > 0
}

// parseRetryAfter reads seconds or an HTTP date, and returns 0 for anything else.
func parseRetryAfter(text string, now time.Time) time.Duration {
	if at, err := http.ParseTime(text); err == nil {
		return min(max(0, at.Sub(now)), maxRetryAfter)
	}
	seconds, _ := strconv.ParseUint(text, 10, 32) // ParseUint returns the maximum on overflow, and 0 on a syntax error
	return min(time.Duration(seconds)*time.Second, maxRetryAfter)
}

func withoutURL(err error) error {
	if errors.Is(err, context.DeadlineExceeded) {
		return fmt.Errorf("the receiver did not respond within %v", requestTimeout)
	}
	if wrapped, ok := errors.AsType[*url.Error](err); ok {
		return wrapped.Err
	}
	return err
}

// sign returns the webhook-signature header of the Standard Webhooks specification.
func sign(keys []config.Secret, content string) string {
	signatures := make([]string, len(keys))
	for i, key := range keys {
		mac := hmac.New(sha256.New, []byte(key))
		mac.Write([]byte(content))
		signatures[i] = "v1," + base64.StdEncoding.EncodeToString(mac.Sum(nil))
	}
	return strings.Join(signatures, " ")
}

// SendTest sends one event of the type webhook.test with made-up usage, and returns its ID.
// transport may be nil.
func SendTest(ctx context.Context, to *config.Webhook, transport http.RoundTripper) (id string, err error) {
	client := newClient(transport)
	defer client.CloseIdleConnections()
	m := message{"msg_test_" + rand.Text(), payload{
		Type: "webhook.test", Timestamp: time.Now().UTC().Truncate(time.Second),
		Data: usage{Limit: "example", Key: "example", Used: 81, Capacity: new(100.0), Window: "lifetime", Threshold: 0.8},
	}}
	return m.id, post(ctx, client, to, &m)
}
