package page

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chromedp/chromedp"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/seeds"
)

// Whatever a person does, and whatever the browser misses, the page comes to say what the nodes say
// in their HTTP API and metrics.
func TestThePageAgreesWithTheNodes(t *testing.T) {
	for _, seed := range seeds.List(t, 3) {
		t.Run(fmt.Sprintf("seed=%d", seed), func(t *testing.T) {
			s := newSession(t, seed)
			actions := []func(){s.cut, s.cut, s.killOrStart, s.killOrStart, s.pause, s.failStore, s.toggleLoad, s.send, s.reload, s.dropStream, s.loseResponse}
			s.random.Shuffle(len(actions), func(i, j int) { actions[i], actions[j] = actions[j], actions[i] })
			for _, act := range append(actions, s.repair) {
				act()
				eventually(t, s.compare)
			}
		})
	}
}

// session is a person at a page, behind a proxy that can lose responses.
type session struct {
	person
	served
	t      *testing.T
	random *rand.Rand
	proxy  *httptest.Server
	loses  atomic.Bool // the responses to commands

	on map[string]bool // the switches, by label; a killed node has "kill, NAME"
}

func newSession(t *testing.T, seed uint64) *session {
	s := &session{person: person{chromium.Open(t)}, t: t, random: rand.New(rand.NewPCG(seed, 0)), on: map[string]bool{}}
	s.served = serveLocal(t, local.Config{Regions: threeNodes}, nil)
	target, err := url.Parse(s.url)
	if err != nil {
		t.Fatal(err)
	}
	forward := httputil.NewSingleHostReverseProxy(target)
	forward.ErrorLog = log.New(io.Discard, "", 0)
	forward.ModifyResponse = func(r *http.Response) error {
		if r.Request.Method == http.MethodPost && s.loses.Load() {
			return errors.New("lost")
		}
		return nil
	}
	s.proxy = httptest.NewServer(forward)
	t.Cleanup(func() {
		s.proxy.Listener.Close() // or the browser would open its stream again
		s.proxy.CloseClientConnections()
		s.proxy.Close()
	})
	s.open(s.proxy.URL)
	return s
}

func (s *session) pick(labels ...string) string { return labels[s.random.IntN(len(labels))] }

// toggle presses a switch, and waits until the page shows it as changed.
func (s *session) toggle(label string) {
	s.t.Log(label)
	s.press(label)
	s.on[label] = !s.on[label]
	s.Until(label+" has changed", fmt.Sprintf(`document.querySelector('#faults [aria-label=%q]').ariaPressed === "%v"`, label, s.on[label]))
}

func (s *session) cut() {
	s.toggle("cut off, " + s.pick("eu", "us", "ap", "eu–us", "eu–ap", "us–ap"))
}

func (s *session) failStore() { s.toggle(s.pick("500, KV", "down, Redis")) }

func (s *session) toggleLoad() { s.toggle("off, rate") }

func (s *session) killOrStart() {
	name := s.pick("eu-1", "us-1", "ap-1")
	label := "kill, " + name
	s.on[label] = !s.on[label]
	delete(s.on, "pause refill, "+name)
	if !s.on[label] {
		label = "start, " + name
	}
	s.t.Log(label)
	s.press(label)
}

// running returns a random node that has not been killed. At most two of them have.
func (s *session) running() local.Machine {
	up := slices.DeleteFunc(slices.Clone(s.machines), func(m local.Machine) bool { return s.on["kill, "+m.Name] })
	return up[s.random.IntN(len(up))]
}

func (s *session) pause() { s.toggle("pause refill, " + s.running().Name) }

func (s *session) send() {
	m := s.running()
	for range 1 + s.random.IntN(4) {
		s.t.Log("take at", m.Name, s.take(s.t, m, s.pick("per-user", "tenant", "misspelled")))
	}
}

func (s *session) reload() {
	s.t.Log("reload")
	s.open(s.proxy.URL)
}

func (s *session) dropStream() {
	s.t.Log("drop the stream")
	s.Until("the page is marked", `window.isOld = true`)
	s.proxy.CloseClientConnections()
	s.Until("it has loaded again", `!window.isOld && document.body.dataset.live === "yes"`)
}

func (s *session) loseResponse() {
	s.t.Log("lose the next response")
	s.loses.Store(true)
	defer s.loses.Store(false)
	s.cut()
	s.Until("the page does not claim to know", chromium.Says("#toast", "may or may not"))
}

func (s *session) repair() {
	s.t.Log("repair")
	s.Do(chromedp.Focus("#repair"), chromedp.KeyEvent(" "))
	s.on = map[string]bool{"off, rate": s.on["off, rate"]}
}

// facts are statements that can be read both from the page and from the nodes.
type facts []string

func (f *facts) add(holds bool, words ...any) {
	if holds {
		*f = append(*f, strings.TrimSpace(fmt.Sprintln(words...)))
	}
}

const readPage = `(() => {
	const all = (selector) => [...document.querySelectorAll(selector)];
	const rows = (id) => all(id + " tbody tr").map((row) => [...row.cells].map((cell) => cell.textContent));
	const header = document.querySelector("#status").textContent.split("; ");
	const named = (pattern) => header.find((part) => pattern.test(part))?.match(/\b(eu|us|ap)\b/g) ?? [];
	const places = (text) => ["KV", "Redis", "local disk", "not saved"].filter((place) => text.includes(place));
	const snapshots = places(document.querySelector("#snapshots").textContent);
	const logged = places(all("#log li > :last-child").map((e) => e.textContent).find((text) => text.startsWith("snapshots")) ?? "");
	return [
		...rows("#decisions").map(([node, state]) => node + " is " + state.split(";")[0]),
		...rows("#decisions").filter(([, , allowed, denied]) => Number(allowed) + Number(denied) > 0).map(([node]) => node + " decides"),
		...rows("#requests").filter(([node, route]) => route.startsWith("POST") && all('[aria-label="kill, ' + node + '"]').length).map((cells) => cells.join(" ")),
		...named(/ down$/).map((region) => "the header has lost " + region),
		...named(/^no majority/).map((region) => region + " has no majority"),
		...all("#map .link").filter((e) => e.textContent.includes("unreachable")).map((e) => e.dataset.link + " is broken"),
		...all("[data-store]").filter((e) => e.textContent.includes("failing")).map((e) => e.dataset.store + " fails for " + e.textContent.match(/\d+/)),
		...snapshots.map((place) => "snapshots: " + place),
		...(snapshots.length > 0 && logged.join() !== snapshots.join() ? ["the log says " + logged] : []),
		...(/ 0 decisions/.test(document.querySelector(".clock").textContent) ? ["nothing is decided"] : []),
	];
})()`

// compare returns an error until the nodes have noticed the last action, and the page agrees with them.
func (s *session) compare() error {
	want, err := s.readNodes()
	if err != nil {
		return err
	}
	got, err := chromedp.Run(s.Context, chromedp.Evaluate[facts](readPage))
	if err != nil {
		return err
	}
	slices.Sort(got)
	slices.Sort(want)
	if want = slices.Compact(want); !slices.Equal(got, want) {
		return fmt.Errorf("the page says %q\nthe nodes say %q", got, want)
	}
	return nil
}

var (
	takesSeries    = regexp.MustCompile(`(?m)^openclaw_token_bucket_takes_total.*$`)
	requestsSeries = regexp.MustCompile(`(?m)^openclaw_http_requests_total{method="(POST)",route="(.*)",status="(\d+)"} ([1-9]\d*)$`)
)

func (s *session) readNodes() (f facts, err error) {
	failing := map[string]int{}
	isDeciding := false
	for _, m := range s.machines {
		if s.on["kill, "+m.Name] {
			if _, err := s.get(m.HTTP, "/healthz"); err == nil {
				return nil, fmt.Errorf("%s still responds", m.Name)
			}
			f.add(true, m.Name, "is down")
			f.add(true, "the header has lost", m.Region)
			continue
		}
		var cluster api.Cluster
		body, err := s.get(m.HTTP, "/v1/cluster")
		if err = errors.Join(err, json.Unmarshal([]byte(body), &cluster), s.addCluster(&f, &cluster)); err != nil {
			return nil, err
		}
		for _, store := range cluster.Stores {
			if !store.Healthy {
				failing[store.Role]++
			}
		}
		decides, err := s.addMetrics(&f, m)
		if err != nil {
			return nil, err
		}
		isDeciding = isDeciding || decides
	}
	f.add(!isDeciding, "nothing is decided")
	f.add(failing["primary"] > 0, "kv fails for", failing["primary"])
	f.add(failing["fallback"] > 0, "redis fails for", failing["fallback"])
	return f, nil
}

// addCluster returns an error if the node has yet to notice a fault or a repair of the network.
func (s *session) addCluster(f *facts, c *api.Cluster) error {
	for _, m := range c.Members {
		link := strings.NewReplacer("us-eu", "eu-us", "ap-eu", "eu-ap", "ap-us", "us-ap").Replace(c.Region + "-" + m.Region)
		isCut := s.on["cut off, "+c.Region] || s.on["cut off, "+m.Region] || s.on["cut off, "+strings.Replace(link, "-", "–", 1)]
		isKilled := s.on["kill, "+m.Node]
		if m.Node != c.Node && (m.State != "alive") != (isCut || isKilled) {
			return fmt.Errorf("%s still finds %s %s", c.Node, m.Node, m.State)
		}
		f.add(m.State != "alive" && !isKilled, link, "is broken")
	}
	f.add(c.RefillPaused, c.Node, "is paused")
	f.add(!c.RefillPaused && c.Ready, c.Node, "is ready")
	f.add(!c.RefillPaused && !c.Ready, c.Node, "is not ready")
	f.add(!c.RefillPaused && c.Policies["quorum"].Speed == 0, c.Region, "has no majority")
	places := map[string]string{"primary": "KV", "fallback": "Redis", "local": "local disk", "none": "not saved"}
	f.add(c.Store.WritesTo != "primary" || c.Store.LastSnapshot != nil, "snapshots:", places[c.Store.WritesTo])
	return nil
}

func (s *session) addMetrics(f *facts, m local.Machine) (decides bool, err error) {
	before, err := s.get(m.Metrics, "/metrics")
	time.Sleep(2 * turnFor)
	after, again := s.get(m.Metrics, "/metrics")
	decides = !slices.Equal(takesSeries.FindAllString(before, -1), takesSeries.FindAllString(after, -1))
	f.add(decides, m.Name, "decides")
	for _, series := range requestsSeries.FindAllStringSubmatch(after, -1) {
		f.add(true, m.Name, strings.Join(series[1:], " "))
	}
	return decides, errors.Join(err, again)
}

// oneShot keeps no connection, which would outlive a killed node.
var oneShot = &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}

func (s served) get(addr, path string) (string, error) {
	request, err := http.NewRequest(http.MethodGet, "http://"+addr+path, http.NoBody)
	if err != nil {
		return "", err
	}
	request.Header.Set("Authorization", "Bearer "+s.token)
	response, err := oneShot.Do(request)
	if err != nil {
		return "", err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	return string(body), err
}

// eventually repeats a check until it passes. Its timeout is generous, for a busy machine.
func eventually(t *testing.T, check func() error) {
	t.Helper()
	for end := time.Now().Add(2 * time.Minute); ; time.Sleep(100 * time.Millisecond) {
		err := check()
		if err == nil {
			return
		}
		if time.Now().After(end) {
			t.Fatal(err)
		}
	}
}
