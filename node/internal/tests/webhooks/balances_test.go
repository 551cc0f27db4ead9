package webhooks

import (
	"fmt"
	"strings"
	"testing"
)

const credits = "limits: [{name: quota, key: org, capacity: 0, window: lifetime, strict: true, warn_below: 200}]\n"

func (w *world) expectInLastBody(part string) {
	w.t.Helper()
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.bodies) == 0 || !strings.Contains(w.bodies[len(w.bodies)-1], part) {
		w.t.Errorf("the last body lacks %s: %s", part, w.bodies)
	}
}

func TestEachLowBalanceWarnsOnce(t *testing.T) {
	play(t, 3, credits, nil, func(w *world) {
		n := w.nodes[0]
		for bought := 1000; bought <= 2000; bought += 1000 {
			n.OK("POST /v1/topup/quota/acme?tokens=1000", "POST /v1/charge/quota/acme?cost=800")
			w.expect("200 are left")
			n.MustTake("quota", "acme", 1)
			w.expect("199 are left", fmt.Sprintf("warning acme %d/%d", bought-199, bought))
			w.expectInLastBody(`"below":200,"remaining":199`)
			n.OK("POST /v1/credit/quota/acme?tokens=500", "POST /v1/take/quota/acme?cost=699")
			w.expect("a credit", fmt.Sprintf("exhausted acme %d/%d", bought, bought))
		}
		n.OK("POST /v1/topup/quota/acme?tokens=50")
		w.expect("a small top-up", "warning acme 2000/2050")
	})
}
