package observe

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http/httptest"
	"net/url"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/accesslog"
	"github.com/openclaw/edge/node/internal/request/forwarded"
	"github.com/openclaw/edge/node/internal/request/observed"
)

var byAddress = []string{api.AttrPeer, forwardedFor}

// fake is a node, and the standard error of the command.
type fake struct {
	mu       sync.Mutex
	limits   []observed.Limit
	err      error
	delay    time.Duration
	got      []string // status and description
	warnings []string
}

func newFake(key []string, conditions ...string) *fake {
	return &fake{limits: []observed.Limit{{Name: "scans", Statuses: []string{"4xx"}, Key: key, Conditions: conditions}}}
}

func (f *fake) with(do func()) {
	f.mu.Lock()
	defer f.mu.Unlock()
	do()
}

func (f *fake) post(body []byte) (response []byte, isFatal bool, err error) {
	var batch observed.Batch
	if json.Unmarshal(body, &batch) != nil || len(body) > maxBody || len(batch.Responses) > observed.MaxBatch {
		return nil, true, errors.New("invalid batch")
	}
	var delay time.Duration
	f.with(func() {
		for _, r := range batch.Responses {
			f.got = append(f.got, fmt.Sprint(r.Status, " ", r.Request))
		}
		response, _ = json.Marshal(observed.Result{Limits: f.limits})
		delay, err = f.delay, f.err
	})
	time.Sleep(delay)
	return response, false, err
}

func (f *fake) options(log io.Reader) Options {
	return Options{Log: log, Post: f.post, Warn: func(text string) { f.with(func() { f.warnings = append(f.warnings, text) }) }}
}

// follow runs the command on a pipe. stop is like SIGTERM.
func (f *fake) follow(t *testing.T) (log io.Writer, stop func()) {
	r, w := io.Pipe()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error)
	go func() { done <- Run(ctx, f.options(r)) }()
	return w, func() {
		synctest.Wait()
		cancel()
		if err := <-done; err != nil {
			t.Error(err)
		}
		w.Close()
	}
}

func (f *fake) want(t *testing.T, responses ...string) {
	t.Helper()
	f.with(func() {
		if !slices.Equal(f.got, responses) {
			t.Errorf("the node got %.200q, want %q", f.got, responses)
		}
	})
}

// wantWarnings checks that each text is in exactly one warning.
func (f *fake) wantWarnings(t *testing.T, texts ...string) {
	t.Helper()
	for _, text := range texts {
		if strings.Count(strings.Join(f.warnings, "\n"), text) != 1 {
			t.Errorf("want %q once in %q", text, f.warnings)
		}
	}
}

func lineAt(at time.Time, target string, status int) string {
	return fmt.Sprintf("203.0.113.7 - bob [%s] \"GET %s HTTP/1.1\" %d 5 \"-\" \"curl\"\n", at.Format("02/Jan/2006:15:04:05 -0700"), target, status)
}

func line(target string, status int) string { return lineAt(time.Now(), target, status) }

func TestOnlyWhatLimitsNeedIsSent(t *testing.T) {
	f := newFake(byAddress, "path", "host", "header.referer")
	log := line("/ok", 200) + line("/denied", 429) + "\nnonsense\n" + line("/a?secret", 404) +
		lineAt(time.Now().Add(-2*time.Minute), "/old", 404) + lineAt(time.Now().Add(2*time.Minute), "/early", 404) +
		strings.Repeat(" ", maxLine) + line("/forged", 404) + strings.TrimSpace(line("/last", 401))
	if err := Run(t.Context(), f.options(strings.NewReader(log))); err != nil {
		t.Fatal(err)
	}
	f.want(t, "404 header.referer=&path=%2Fa&peer=203.0.113.7", "401 header.referer=&path=%2Flast&peer=203.0.113.7")
	f.wantWarnings(t, "without a request (1)", "from now (2): if the server buffers", "longer than 1 MB (1)")
	if all := strings.Join(f.warnings, "\n"); !strings.Contains(all, "scans cannot count lines that lack host") || strings.Contains(all, "forwarded") {
		t.Errorf("want a warning about the host, and none about X-Forwarded-For: %s", all)
	}
}

func TestKeyFromAHeaderNeedsAField(t *testing.T) {
	log := fmt.Sprintf(`{"msec":%d,"remote_addr":"203.0.113.7","request":"GET / HTTP/1.1","status":404,"http_x_user_id":"alice",`+
		`"http_cookie":"sid=1","user":"bob"}`, time.Now().Unix())
	for want, fields := range map[string]map[string]string{
		"404 ":                     nil,
		"404 header.x-user-id=bob": {"X-User-Id": "user"},
		"404 cookie.sid=1":         {"Cookie": "http_cookie"},
	} {
		f := newFake([]string{"header.x-user-id", "cookie.sid"})
		f.limits = append(f.limits, observed.Limit{Name: "other", Statuses: []string{"404"}, Conditions: []string{"header.x-user-id"}})
		o := f.options(strings.NewReader(log))
		o.Fields = fields
		if err := Run(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		f.want(t, want)
		if !strings.HasPrefix(f.warnings[0], "scans counts nothing") {
			t.Error(f.warnings)
		}
	}
}

func TestARedactedHeaderIsOnlyPresent(t *testing.T) {
	const authorization = "header.authorization"
	log := fmt.Sprintf(`{"msec":%d,"remote_addr":"203.0.113.7","status":401,"http_authorization":"REDACTED"}`, time.Now().Unix())
	presence, value := newFake(byAddress, authorization), newFake(byAddress, authorization)
	presence.limits[0].PresenceOnly = []string{authorization}
	for _, f := range []*fake{presence, value} {
		if err := Run(t.Context(), f.options(strings.NewReader(log))); err != nil {
			t.Fatal(err)
		}
	}
	presence.want(t, "401 header.authorization=REDACTED&peer=203.0.113.7")
	value.want(t, "401 peer=203.0.113.7")
	value.wantWarnings(t, "scans cannot count lines that lack header.authorization")
}

func TestAttributesForTheLogAreOptional(t *testing.T) {
	log := fmt.Sprintf(`{"msec":%d,"remote_addr":"203.0.113.7","status":401,"request_uri":"/a?b"}`, time.Now().Unix())
	f := newFake(byAddress)
	f.limits[0].Logged = []string{"method", "path"}
	if err := Run(t.Context(), f.options(strings.NewReader(log))); err != nil {
		t.Fatal(err)
	}
	f.want(t, "401 path=%2Fa&peer=203.0.113.7")
	if all := strings.Join(f.warnings, "\n"); strings.Contains(all, "cannot count") {
		t.Errorf("warns although the line counts: %s", all)
	}
}

func TestLinesAreSentPromptlyAndFollowReloads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fake{limits: []observed.Limit{}}
		log, stop := f.follow(t)
		io.WriteString(log, line("/before", 404))
		time.Sleep(5 * time.Second)
		f.with(func() { f.limits = newFake([]string{"path"}).limits })
		time.Sleep(3 * time.Second)
		io.WriteString(log, line("/after", 404))
		time.Sleep(250 * time.Millisecond)
		f.want(t, "404 path=%2Fafter")
		io.WriteString(log, line("/pending", 404))
		stop()
		f.want(t, "404 path=%2Fafter", "404 path=%2Fpending")
		f.wantWarnings(t, "no limit of this name")
	})
}

func TestWhatALogShowsOutlastsAPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake([]string{"path"}, "header.user-agent")
		r, w := io.Pipe()
		go func() {
			defer w.Close()
			for _, agent := range []string{"curl", "-"} {
				io.WriteString(w, strings.Replace(line("/", 404), `curl"`, agent+`" 7 "router" "http://b" 1ms`, 1))
				time.Sleep(time.Second)
			}
		}()
		o := f.options(r)
		o.Fields = map[string]string{"ip": "client"}
		o.Detected = o.Warn
		if err := Run(t.Context(), o); err != nil {
			t.Fatal(err)
		}
		f.want(t, "404 header.user-agent=curl&path=%2F", "404 header.user-agent=&path=%2F")
		f.wantWarnings(t, "common or combined\n", "--field ip=client")
	})
}

func TestOutageDropsLinesAndRetriesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake([]string{"path"})
		f.err = errors.New("down")
		log, stop := f.follow(t)
		for _, step := range []struct {
			path string
			err  error
		}{{"/starting", f.err}, {"/up", nil}, {"/in-doubt", f.err}, {"/down", f.err}, {"/again", nil}} {
			f.with(func() { f.err = step.err })
			io.WriteString(log, line(step.path, 404))
			time.Sleep(5 * time.Second)
		}
		f.with(func() { f.wantWarnings(t, "failed requests", "dropped lines") })
		stop()
		f.want(t, "404 path=%2Fup", "404 path=%2Fin-doubt", "404 path=%2Fagain")
		f.wantWarnings(t, "requests to the node fail (2)")
	})
}

func TestSlowNodeDoesNotHoldUpThePipe(t *testing.T) {
	for _, delay := range []time.Duration{300 * time.Millisecond, 10 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(byAddress)
			f.delay = delay
			log, stop := f.follow(t)
			var blocked time.Duration // in virtual time
			for range 6 {
				began := time.Now()
				io.WriteString(log, strings.Repeat(line("/", 404), 50_000))
				blocked += time.Since(began)
				time.Sleep(time.Second)
			}
			stop()
			if blocked > slowPass+delay || !strings.Contains(strings.Join(f.warnings, "\n"), "node is slow") {
				t.Errorf("delay %v: blocked for %v, with the warnings %q", delay, blocked, f.warnings)
			}
		})
	}
}

func TestFastInputLosesNoLine(t *testing.T) {
	for target, count := range map[string]int{"/": 60_000, "/" + strings.Repeat("%", 9000): 500} {
		synctest.Test(t, func(t *testing.T) {
			f := newFake(byAddress, "path")
			f.delay = 10 * time.Millisecond
			err := Run(t.Context(), f.options(strings.NewReader(strings.Repeat(line(target, 404), count))))
			if err != nil || len(f.got) != count || f.warnings != nil {
				t.Errorf("%d of %d lines: %v %q", len(f.got), count, err, f.warnings)
			}
		})
	}
}

func TestMemoryDoesNotGrowWithTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFake(byAddress, "path", "host")
		log, stop := f.follow(t)
		defer stop()
		heapAfter := func(from, to int) int64 {
			for i := from; i < to; i++ {
				io.WriteString(log, line(fmt.Sprint("/", i), 404)+fmt.Sprintln("nonsense", i))
			}
			time.Sleep(time.Second)
			f.with(func() { f.got = nil })
			runtime.GC()
			var stats runtime.MemStats
			runtime.ReadMemStats(&stats)
			return int64(stats.HeapAlloc)
		}
		before := heapAfter(0, 40_000)
		if grown := heapAfter(40_000, 200_000) - before; grown > 1<<20 {
			t.Errorf("the heap grew by %d bytes", grown)
		}
	})
}

// A description equals that of middleware if it fits, and is accepted by a node in any case.
func FuzzDescriptionAgreesWithMiddleware(f *testing.F) {
	f.Add("/a b?q=1&Q=%zz;q", `sid="a%20"; SID=b`, "curl", uint16(1))
	f.Add("/\xff?x", "", "\"&", uint16(9000))
	f.Add("/?q=%&", "sid=%;", "<", uint16(9000))
	attributes := []string{"cookie.sid", "header.user-agent", "host", "method", "path", "query.q"}
	s := newSelection(newFake(byAddress, attributes...).limits, nil)
	f.Fuzz(func(t *testing.T, target, cookie, agent string, times uint16) {
		repeated := func(text string) string { return strings.Repeat(text, min(int(times), 100_000/(len(text)+1))) }
		r := httptest.NewRequest("GET", "/", nil)
		r.RequestURI, r.URL = "/"+repeated(target), nil
		r.Header["Cookie"], r.Header["User-Agent"] = []string{repeated(cookie)}, []string{repeated(agent)}
		r.Header["X-Forwarded-For"] = []string{repeated("198.51.100.1,") + "203.0.113.7"}
		e := accesslog.Entry{Method: r.Method, Host: r.Host, Target: r.RequestURI, ForwardedFor: r.Header["X-Forwarded-For"]}
		e.Peer, _ = forwarded.Peer(r)
		for _, name := range s.config.Headers {
			e.Headers = append(e.Headers, accesslog.Header{Values: r.Header[name], Known: true})
		}
		got := new(describer).describe(&e, s.byStatus[404], new(warnings))
		form, err := url.ParseQuery(got)
		if err != nil || len(got) > forwarded.MaxDescribed || !strings.HasSuffix(form.Get(forwardedFor), "203.0.113.7") {
			t.Fatalf("%d bytes, %v: %.300s", len(got), err, got)
		}
		if want := api.Describe(r, append(attributes, forwardedFor), false); len(want) <= forwarded.MaxDescribed && form.Encode() != want {
			t.Errorf("got %s, want %s", form.Encode(), want)
		}
	})
}

func TestLogThatCouldNotBeSentIsAnError(t *testing.T) {
	f := newFake(byAddress)
	f.err = errors.New("down")
	if err := Run(t.Context(), f.options(strings.NewReader(line("/", 404)))); !errors.Is(err, f.err) {
		t.Errorf("got %v, want the node's error", err)
	}
}

func TestAMisspelledFieldNameGetsAWarning(t *testing.T) {
	got := newSelection(newFake(byAddress).limits, map[string]string{"Ipp": "real", "ip": "real"}).warnings()
	if len(got) != 1 || !strings.Contains(got[0], "--field Ipp has no effect") {
		t.Errorf("got the warnings %q", got)
	}
}
