package cloudflare

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/cloudflare/cloudflare-go/v7/option"

	"github.com/openclaw/edge/persist"
)

const (
	tries      = 3 // attempts for a read request, including the first
	firstPause = 200 * time.Millisecond
	timeout    = 10 * time.Second // for each request, plus a second for each MiB that is sent or expected
	// Cloudflare's limit is 25 MB of values, and JSON adds to it.
	maxAnswerBytes = 34 << 20
	maxErrorBytes  = 64 << 10
)

// request is a call of the API.
type request struct {
	op       string // put, get, list or delete
	do       func(context.Context, ...option.RequestOption) error
	body     []byte
	expected int // expected size of the response in bytes, if known
	result   any // a pointer to what the answer's result is decoded into
}

func (r *request) writes() bool { return r.op == "put" || r.op == "delete" }

// call makes a request, and returns the cursor for the next page of a listing. A read is retried
// after a transient failure. A write is not, because the caller has a fallback store for what KV
// does not accept. Also, a write that got no response may still be applied later, over a newer
// value, and a successful retry would hide that risk.
func (s *Store) call(ctx context.Context, r request) (cursor string, err *persist.Error) {
	for try, pause := 1, firstPause; ; try, pause = try+1, 3*pause {
		if until, err := s.budget.wait(ctx); err != nil {
			e := &persist.Error{Store: "kv", Op: r.op, Kind: persist.Throttled, Until: until, Err: err}
			if until.IsZero() {
				e.Kind = persist.Failed // nothing was sent
			}
			return "", e
		}
		cursor, err, short := s.send(ctx, r)
		if !short || r.writes() || try == tries {
			return cursor, err
		}
		select {
		case <-time.After(pause + rand.N(pause/5)):
		case <-ctx.Done():
			return "", err
		}
	}
}

// send makes one HTTP request. The result named short is true if a failure is probably transient.
func (s *Store) send(ctx context.Context, r request) (cursor string, _ *persist.Error, short bool) {
	limit := timeout + time.Duration((len(r.body)+r.expected)>>20)*time.Second
	timed, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	// Cloudflare's library sends the request, but the response is decoded here. The library's types
	// lose keys, and treat an HTML page as a success.
	var res *http.Response
	options := []option.RequestOption{option.WithResponseBodyInto(&res), option.WithMiddleware(shortErrors)}
	if len(r.body) > 0 {
		options = append(options, option.WithRequestBody("application/json", r.body))
	}
	err := r.do(timed, options...)
	var body []byte
	if res != nil {
		defer res.Body.Close()
		if res.StatusCode >= 400 {
			body, _ = io.ReadAll(res.Body)
			err = nil
		} else if err == nil {
			body, err = io.ReadAll(io.LimitReader(res.Body, maxAnswerBytes+1))
		}
	}
	switch {
	case err == nil:
		return s.read(r, res, body)
	case ctx.Err() != nil:
		return "", s.fail(r.op, persist.Unknown, ctx.Err()), false
	}
	kind, err, short := noAnswer(err, limit)
	return "", s.fail(r.op, kind, err), short
}

// shortErrors is middleware that limits the body of an error response to maxErrorBytes, so that the
// library cannot read an endless error page.
func shortErrors(req *http.Request, next option.MiddlewareNext) (*http.Response, error) {
	res, err := next(req)
	if err == nil && res.StatusCode >= 400 {
		res.Body = struct {
			io.Reader
			io.Closer
		}{io.LimitReader(res.Body, maxErrorBytes), res.Body}
	}
	return res, err
}

// noAnswer classifies the error of a request that got no response, or an incomplete one. The result
// named short is true if the failure is probably transient.
func noAnswer(err error, limit time.Duration) (kind persist.Kind, _ error, short bool) {
	var (
		at      *url.Error // unwrapped below, because its message includes the URL, which may be long
		network *net.OpError
		name    *net.DNSError
		timeout net.Error
		cert    *tls.CertificateVerificationError
		record  tls.RecordHeaderError
		unknown x509.UnknownAuthorityError
	)
	if errors.As(err, &at) {
		err = at.Err
	}
	switch {
	case errors.As(err, &name), errors.As(err, &network) && (network.Op == "dial" || network.Op == "proxyconnect"):
		return persist.Failed, fmt.Errorf("cannot connect: %w", err), true
	case errors.As(err, &cert), errors.As(err, &record), errors.As(err, &unknown), errors.Is(err, http.ErrSchemeMismatch):
		return persist.Failed, fmt.Errorf("TLS connection failed: %w; check base_url, and this machine's clock and CA certificates", err), false
	case errors.Is(err, context.DeadlineExceeded), errors.As(err, &timeout) && timeout.Timeout():
		return persist.Unknown, fmt.Errorf("no response within %v", limit), false
	}
	return persist.Unknown, fmt.Errorf("connection lost: %w", err), true
}

// fail makes an error whose text does not contain the token.
func (s *Store) fail(op string, kind persist.Kind, err error) *persist.Error {
	if strings.Contains(err.Error(), s.token) {
		err = errors.New(strings.ReplaceAll(err.Error(), s.token, "…"))
	}
	return &persist.Error{Store: "kv", Op: op, Kind: kind, Err: err}
}
