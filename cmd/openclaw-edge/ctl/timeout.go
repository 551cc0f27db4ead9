package ctl

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"sync"
	"time"
)

// bulkTimeout is how long a bulk request may transfer nothing. A node is silent while it applies an
// import or a backup, or writes a snapshot.
const bulkTimeout = 15 * time.Minute

// transfer counts the bytes of an upload or a download that are written to it.
type transfer struct {
	byteCount
	onProgress func()
}

func (t *transfer) Write(p []byte) (int, error) {
	t.onProgress()
	return t.byteCount.Write(p)
}

// startTransfer returns the context for an upload or a download. By default, it expires after
// bulkTimeout without progress. An explicit --timeout limits the whole request instead, but to no
// less than bulkTimeout.
func (s *session) startTransfer() (ctx context.Context, t *transfer, stop func()) {
	s.timeout = max(s.timeout, bulkTimeout)
	ctx, cancel := context.WithCancelCause(s.ctx)
	timer := time.AfterFunc(s.timeout, func() { cancel(context.DeadlineExceeded) })
	t = &transfer{onProgress: func() {
		if s.hasDefaultTimeout {
			timer.Reset(bulkTimeout)
		}
	}}
	return ctx, t, func() {
		timer.Stop()
		cancel(nil)
	}
}

// catchUpTimeout exceeds the time for which a node catches up before the first page of an export.
const catchUpTimeout = 150 * time.Second

// allowCatchUp raises the default timeout for an export.
func (s *session) allowCatchUp() {
	if s.hasDefaultTimeout {
		s.timeout = max(s.timeout, catchUpTimeout)
	}
}

// orTimeout returns context.DeadlineExceeded in place of err if that is why ctx has ended. HTTP/2
// reports only that the request was canceled.
func orTimeout(ctx context.Context, err error) error {
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) {
		return context.DeadlineExceeded
	}
	return err
}

// doWhileAlive is like do, for a request that takes long without showing progress. It waits for up
// to bulkTimeout, but only while the node answers health checks within the session's timeout.
func (s *session) doWhileAlive(r request) (status int, body []byte, err error) {
	if err := s.requireNode(); err != nil {
		return 0, nil, err
	}
	ctx, cancel := context.WithTimeout(s.ctx, bulkTimeout)
	defer cancel()
	isHung := false
	var checks sync.WaitGroup
	checks.Go(func() {
		isHung = s.awaitHang(ctx)
		cancel()
	})
	status, body, err = s.exchange(ctx, r)
	cancel()
	checks.Wait()
	switch {
	case err == nil:
	case isHung:
		err = s.unreachable(context.DeadlineExceeded)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		err = fmt.Errorf("%s is running, but has not finished within %v\nCheck its log, or increase --timeout", s.base, bulkTimeout)
	}
	return status, body, err
}

// awaitHang checks the node every second. It returns true when a check times out, and false when
// ctx ends. Any other outcome of a check is ignored, as a proxy may not forward the path.
func (s *session) awaitHang(ctx context.Context) bool {
	for {
		select {
		case <-ctx.Done():
			return false
		case <-time.After(time.Second):
		}
		if err := s.checkHealth(ctx); errors.Is(err, context.DeadlineExceeded) {
			return ctx.Err() == nil
		}
	}
}

func (s *session) checkHealth(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, s.base+"/healthz", http.NoBody)
	if err != nil {
		return err
	}
	resp, err := s.http.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	_, err = io.CopyN(io.Discard, resp.Body, 4096) // so that the connection is reused
	return err
}
