package ctl

import (
	"encoding/gob"
	"encoding/json"
	"io"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/openclaw/edge/node/api"
)

func outputOf(t *testing.T, line string) (out, errs string, code int) {
	t.Helper()
	var stdout, stderr strings.Builder
	code = run(t.Context(), strings.Fields(line), &stdout, &stderr)
	return stdout.String(), stderr.String(), code
}

// A node sends JSON behind a proxy that removes the Accept header.
func TestAnExportIsTheSameFromGobAndFromJSON(t *testing.T) {
	dir := t.TempDir()
	config := `
keys: {org: {header: X-Org}}
limits: [{name: credits, key: org, capacity: 1000, window: lifetime}, {name: unused, key: global, capacity: 1, window: lifetime}]
`
	if err := os.WriteFile(filepath.Join(dir, "edge.yaml"), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	n, at, stop := startNode(t, dir)
	defer stop()
	for _, key := range []string{"acme", "a\xff\xfez", "a\U0001F600", `=1,"2"`, "<&>"} {
		if _, err := n.Take("credits", key, int64(len(key))); err != nil {
			t.Fatal(err)
		}
	}
	for i := range 251 { // exactly two batches
		if _, err := n.Take("credits", strconv.Itoa(i), 1); err != nil {
			t.Fatal(err)
		}
	}
	var isOld atomic.Bool
	var gobPages atomic.Int64
	proxy := httptest.NewServer(&httputil.ReverseProxy{
		Rewrite: func(r *httputil.ProxyRequest) {
			r.SetURL(&url.URL{Scheme: "http", Host: at.HTTP})
			if isOld.Load() {
				r.Out.Header.Del("Accept")
			}
		},
		ModifyResponse: func(resp *http.Response) error {
			if resp.Header.Get("Content-Type") == gobType {
				gobPages.Add(1)
				resp.Header.Set("Content-Type", gobType+"; charset=utf-8") // as nginx does with charset_types
			}
			return nil
		},
	})
	defer proxy.Close()
	for _, flags := range []string{"credits -o csv", "credits -o json", "credits", "unused -o json"} {
		line := "usage --all --addr " + proxy.URL + " --data-dir " + filepath.Join(dir, "data") + " --limit " + flags
		isOld.Store(true)
		want, _, _ := outputOf(t, line)
		isOld.Store(false)
		got, errs, code := outputOf(t, line)
		if pages := gobPages.Swap(0); got != want || code != 0 || pages != 1 {
			t.Errorf("%s: exit code %d after %d pages in gob: %s\n%s\nwant\n%s", flags, code, pages, errs, got, want)
		}
	}
}

// writeGobPage writes each row as a batch of its own.
func writeGobPage(w io.Writer, next string, rows ...api.Used) {
	stream := gob.NewEncoder(w)
	for i := range rows {
		_ = stream.Encode(rows[i : i+1])
	}
	_ = stream.Encode([]api.Used{})
	_ = stream.Encode(api.UsagePage{Next: next})
}

// servePages serves a first page with a blocked customer, and leaves the second to the caller.
func servePages(t *testing.T, second func(w http.ResponseWriter)) (line string) {
	node := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", gobType)
		if r.URL.Query().Has("from") {
			second(w)
			return
		}
		writeGobPage(w, "2", api.Used{Key: "b", Plan: "pro", Blocked: true})
	}))
	t.Cleanup(node.Close)
	return "usage --all --limit api -o json --addr " + node.URL
}

func TestARowInheritsNothingFromAnEarlierBatch(t *testing.T) {
	out, _, _ := outputOf(t, servePages(t, func(w http.ResponseWriter) {
		writeGobPage(w, "", api.Used{Key: "c", Plan: "pro"}, api.Used{Key: "a"})
	}))
	var got api.UsagePage
	if err := json.Unmarshal([]byte(out), &got); err != nil || len(got.Usage) != 3 || got.Usage[0] != (api.Used{Key: "a"}) {
		t.Errorf("got %s, %v", out, err)
	}
}

func TestARowInheritsNothingFromAnEarlierPageInJSON(t *testing.T) {
	out, _, _ := outputOf(t, servePages(t, func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/json")
		w.Write([]byte(`{"usage": [{"key": "a"}]}`))
	}))
	if strings.Count(out, `"key"`) != 2 || strings.Count(out, `"pro"`) != 1 {
		t.Errorf("got %s", out)
	}
}

func TestAnExportWithATruncatedPageWritesNothing(t *testing.T) {
	var page strings.Builder
	writeGobPage(&page, "", api.Used{Key: "a"})
	for length := 0; length < page.Len(); length += 7 {
		out, errs, code := outputOf(t, servePages(t, func(w http.ResponseWriter) { w.Write([]byte(page.String()[:length])) }))
		if out != "" || code != exitFailed {
			t.Errorf("%d bytes: exit code %d, %q, %q", length, code, out, errs)
		}
	}
}
