package middleware_test

import (
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/openclaw/edge/node/middleware"
)

func TestAClientGetsNoRefundByLeaving(t *testing.T) {
	for name, c := range map[string]struct {
		serve   func(w http.ResponseWriter, leave func())
		refunds int
	}{
		"a failure":             {func(w http.ResponseWriter, _ func()) { w.WriteHeader(http.StatusBadGateway) }, 1},
		"an aborted stream":     {func(w http.ResponseWriter, _ func()) { w.(http.Flusher).Flush(); panic(http.ErrAbortHandler) }, 0},
		"no response":           {func(_ http.ResponseWriter, leave func()) { leave() }, 0},
		"a failure of its call": {func(w http.ResponseWriter, leave func()) { leave(); w.WriteHeader(http.StatusBadGateway) }, 0},
	} {
		ctx, leave := context.WithCancel(t.Context())
		refunds, g := 0, middleware.Guard{Config: middleware.Config{Count: middleware.Successful}}
		h := g.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { c.serve(w, leave) }),
			func(*http.Request, http.Header, string, map[string]string) (middleware.Outcome, error) {
				return middleware.Outcome{Refund: func() error { refunds++; return nil }}, nil
			})
		func() {
			defer func() { _ = recover() }()
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequestWithContext(ctx, http.MethodGet, "/", nil))
		}()
		leave()
		if refunds != c.refunds {
			t.Errorf("%s: %d refunds, want %d", name, refunds, c.refunds)
		}
	}
}

func countRefunds(refunds *int) middleware.Take {
	return func(*http.Request, http.Header, string, map[string]string) (middleware.Outcome, error) {
		return middleware.Outcome{Refund: func() error { *refunds++; return nil }}, nil
	}
}

func TestAStreamIsRefundedWhenItBegins(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		refunds, g := 0, middleware.Guard{Config: middleware.Config{Count: middleware.Failed}}
		g.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			w.Write([]byte("first"))
			synctest.Wait()
			if refunds != 1 {
				t.Errorf("%d refunds during the stream", refunds)
			}
		}), countRefunds(&refunds)).ServeHTTP(httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil))
		if refunds != 1 {
			t.Errorf("%d refunds", refunds)
		}
	})
}

type writerWithStatus struct{ *httptest.ResponseRecorder }

func (w writerWithStatus) Status() int { return w.Code }

func TestCountUsesTheWritersStatusOrWarns(t *testing.T) {
	for w, want := range map[http.ResponseWriter][2]int{writerWithStatus{httptest.NewRecorder()}: {0, 0}, httptest.NewRecorder(): {2, 1}} {
		var log strings.Builder
		refunds, g := 0, middleware.Guard{Config: middleware.Config{Count: middleware.Failed, Logger: slog.New(slog.NewTextHandler(&log, nil))}}
		h := g.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { w.WriteHeader(http.StatusUnauthorized) }), countRefunds(&refunds))
		for range 2 {
			h.ServeHTTP(w, httptest.NewRequest("POST", "/", nil))
		}
		if got := [2]int{refunds, strings.Count(log.String(), "\n")}; got != want {
			t.Errorf("%T: refunds and warnings are %v, want %v", w, got, want)
		}
	}
}

// readerFrom counts the bytes that could have been sent with sendfile.
type readerFrom struct {
	*httptest.ResponseRecorder
	copied int64
}

func (w *readerFrom) ReadFrom(r io.Reader) (n int64, err error) {
	w.copied, err = io.Copy(w.ResponseRecorder, r)
	return w.copied, err
}

func TestACopiedBodyUsesReadFromAndItsStatusCounts(t *testing.T) {
	for name, c := range map[string]struct {
		explicit, want  int
		size, forwarded int64
	}{
		"an explicit status": {explicit: http.StatusNotFound, want: http.StatusNotFound, size: 2000, forwarded: 2000},
		"an implicit status": {want: http.StatusOK, size: 2000, forwarded: 2000 - 512},
		"a short body":       {want: http.StatusOK, size: 10},
		"an empty body":      {want: http.StatusBadGateway},
	} {
		var counted []int
		g := middleware.Guard{Config: middleware.Config{Count: func(status int) bool { counted = append(counted, status); return true }}}
		body := strings.Repeat("x", int(c.size))
		h := g.Handler(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			if c.explicit != 0 {
				w.WriteHeader(c.explicit)
			}
			if n, err := io.Copy(w, io.LimitReader(strings.NewReader(body), c.size)); n != c.size || err != nil {
				t.Errorf("%s: copied %d bytes: %v", name, n, err)
			}
			w.WriteHeader(http.StatusBadGateway) // too late, unless nothing was written
		}), countRefunds(new(int)))
		plain, fast := httptest.NewRecorder(), &readerFrom{ResponseRecorder: httptest.NewRecorder()}
		h.ServeHTTP(plain, httptest.NewRequest(http.MethodGet, "/", nil))
		h.ServeHTTP(fast, httptest.NewRequest(http.MethodGet, "/", nil))
		if !slices.Equal(counted, []int{c.want, c.want}) {
			t.Errorf("%s: counted %v, want %d for each writer", name, counted, c.want)
		}
		if plain.Body.String() != body || fast.Body.String() != body || fast.copied != c.forwarded {
			t.Errorf("%s: bodies of %d and %d bytes, %d through ReadFrom", name, plain.Body.Len(), fast.Body.Len(), fast.copied)
		}
	}
}
