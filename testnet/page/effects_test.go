package page

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node"
	"github.com/openclaw/edge/testnet/sim"
	"github.com/openclaw/edge/testnet/tier"
)

// perMinute is what each limit of everyCombination allows in a minute without a fault.
const perMinute = 36

// everyCombination writes a config with each kind of limit in each mode, and returns its path.
func everyCombination(t *testing.T) string {
	text := "version: 1\nlimits:\n"
	for kind, size := range map[string]string{
		"bucket":    "capacity: 6, refill_rate: 36/m",
		"short":     "capacity: 6, window: 10s",
		"sliding":   "capacity: 6, window: 9s, sliding: true", // a token is back for the request after that, at 10 s
		"quota":     "capacity: 36, window: minute",
		"lifetime":  "capacity: 1000, window: lifetime",
		"calls":     "capacity: 36, in_flight: true",
		"unlimited": "capacity: unlimited",
	} {
		for mode, setting := range map[string]string{
			"quorum": "on_partition: quorum", "share": "on_partition: share", "open": "on_partition: open",
			"strict": "strict: true", "shadow": "shadow: true", "strict-shadow": "strict: true, shadow: true",
		} {
			text += fmt.Sprintf("  - {name: %s-%s, %s, %s}\n", kind, mode, size, setting)
		}
	}
	text += "  - {name: ban, capacity: 36, window: minute, count_when: {status: 404}}\n"
	path := filepath.Join(t.TempDir(), "edge.yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// The truth is the number of requests that a node allows to a customer who asks for too much.
func TestTheNodesDoWhatThePageSays(t *testing.T) {
	for name, fault := range map[string][]command{
		"partition":   {{Do: "region", Name: "eu", Mode: both}},
		"no way out":  {{Do: "region", Name: "eu", Mode: out}},
		"no way in":   {{Do: "region", Name: "eu", Mode: in}},
		"broken link": {{Do: "link", From: "eu", To: "us", Mode: both}},
		"two crashes": {{Do: "node", Name: "us-1", Act: "crash"}, {Do: "node", Name: "ap-1", Act: "crash"}},
		"one crash":   {{Do: "node", Name: "us-1", Act: "crash"}},
	} {
		t.Run(name, func(t *testing.T) {
			if name != "partition" {
				tier.Full(t)
			}
			withLimits(t, everyCombination(t), func(t *testing.T, h *hub) {
				pass(t, h, 5*time.Second, command{Do: "load", Times: 0})
				pass(t, h, 10*time.Second, fault...)
				time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(time.Minute + time.Second/2)))
				overload(h, false) // spends what was left
				compare(t, h, overload(h, true))
			})
		})
	}
}

func TestAPlanThatCapsAnUnlimitedLimitIsExplained(t *testing.T) {
	withLimits(t, "testdata/capped.yaml", func(t *testing.T, h *hub) {
		pass(t, h, 10*time.Second, command{Do: "region", Name: "eu", Mode: both})
		if text := fmt.Sprint(why(h.sight())); !strings.Contains(text, "Quotas (daily on the plan free) get nothing") {
			t.Errorf("the page says %s", text)
		}
	})
}

// overload asks every node for each limit once a second for a minute, and counts the allowed
// requests by node and limit.
func overload(h *hub, reserves bool) map[pair]int {
	var mu sync.Mutex // guards allowed
	var requests sync.WaitGroup
	allowed := map[pair]int{}
	for range 60 {
		for _, m := range h.w.Up() {
			for _, d := range h.w.Limits() {
				requests.Go(func() {
					if (reserves || !d.InFlight) && allows(m, &d) {
						mu.Lock()
						defer mu.Unlock()
						allowed[pair{m.Name, d.Name}]++
					}
				})
			}
		}
		time.Sleep(time.Second)
	}
	requests.Wait()
	return allowed
}

func allows(m *sim.Machine, d *crdt.Definition) bool {
	r := node.Request{Limit: d.Name, Keys: map[string]string{"key": m.Name}, Cost: 1}
	if d.InFlight {
		r.Op, r.TTL = node.OpReserve, 5*time.Minute
	}
	result, err := m.Node.Decide(r)
	return err == nil && result.Allowed
}

func compare(t *testing.T, h *hub, allowed map[pair]int) {
	s := h.sight()
	for _, d := range s.limits {
		s.limits = []crdt.Definition{d}
		for _, m := range h.w.Up() {
			region, _, _ := strings.Cut(m.Name, "-")
			said := s.effects(s.region(region))[0]
			got := float64(min(allowed[pair{m.Name, d.Name}], perMinute))
			want := promised(said) * perMinute
			// A fraction of a token can remain at each end of the minute.
			if math.Abs(got-want) > min(want, 2) {
				t.Errorf("%s allows %v of %d for %s, but the page says: %s", m.Name, got, perMinute, d.Name, said)
			}
			if !d.InFlight || d.Strict || d.Shadow {
				continue
			}
			if free := *h.traffic.level(h.w, m, &d, "unused"); free != got {
				t.Errorf("%s allows %v reservations of %s, but the page shows %v as free", m.Name, got, d.Name, free)
			}
		}
	}
}

// promised returns the share of a limit that a sentence leads its reader to expect.
func promised(sentence string) float64 {
	if m := regexp.MustCompile(`(\d+)%`).FindStringSubmatch(sentence); m != nil {
		percent, _ := strconv.ParseFloat(m[1], 64) // it has only digits
		return percent / 100
	}
	if strings.Contains(sentence, "full rate") || strings.Contains(sentence, "deny nothing") {
		return 1
	}
	return 0
}
