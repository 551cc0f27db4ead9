package httpapi_test

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/nodetest/inside"
)

func TestReserveAndSettleAnswerAsDocumented(t *testing.T) {
	n := take100(t)
	began := time.Now()
	a := n.Call(t, "POST", "/v1/reserve/per-user/alice%2F1?cost=80&ttl=90s", "")
	shape := regexp.MustCompile(`^{"id":"([\w-]{32})","expires_at":"([\dT:-]+Z)","allowed":true,"limit":"per-user","key":"alice/1","cost":80,"remaining":20,"capacity":100,"refill_rate":[0-9.]+,"retry_after_ms":0,"backup":false}` + "\n$")
	found := shape.FindStringSubmatch(a.Text)
	if a.StatusCode != 200 || found == nil || !strings.HasPrefix(a.Header.Get("RateLimit"), `"per-user";a=20;w=`) || a.Header.Get("Content-Type") != "application/json" {
		t.Fatalf("%s %v %s", a.Status, a.Header, a.Text)
	}
	if at, err := time.Parse(time.RFC3339, found[2]); err != nil || at.Sub(began) < 89*time.Second || time.Until(at) > 91*time.Second {
		t.Errorf("expires at %s", found[2])
	}
	unknown, ended := idOfAnother(t, n.Config, 0), idOfAnother(t, n.Config, -10*time.Minute)
	waiting := idOfAnother(t, n.Config, 0)
	// Settling an unknown ID leaves a placeholder that waits for the reservation, as happens when
	// the member that made the reservation is unreachable.
	if _, err := n.Settle(waiting, 0); err != nil {
		t.Fatal(err)
	}
	settle, settled := "/v1/settle/"+found[1], `{"id":"`+found[1]+`","limit":"per-user","key":"alice/1","reserved":80,"used":12,"applied":true,"again":`
	for _, c := range []struct {
		path   string
		status int
		want   string
	}{
		{"/v1/reserve/per-user/alice%2F1?cost=90", 429, `{"allowed":false,"limit":"per-user","key":"alice/1","cost":90,`},
		{settle + "?used=12", 200, settled + "false}\n"},
		{settle + "?used=12", 200, settled + "true}\n"},
		{"/v1/settle/" + waiting + "?used=0", 202, `{"id":"` + waiting + `","used":0,"known":false}`},
	} {
		if a := n.Call(t, "POST", c.path, ""); a.StatusCode != c.status || !strings.HasPrefix(a.Text, c.want) {
			t.Errorf("%s: %s %s", c.path, a.Status, a.Text)
		}
	}
	if a := n.Call(t, "GET", "/v1/buckets/per-user/alice%2F1", ""); !strings.Contains(a.Text, `"tokens":88,`) {
		t.Error(a.Text)
	}
	refuses(t, n,
		refusal{"POST " + settle + "?used=13", "", 409, "already settled with 12 tokens"},
		refusal{"POST /v1/settle/" + ended + "?used=13", "", 410, "if it was not already settled, record the usage with POST /v1/charge"},
		refusal{"POST /v1/settle/" + unknown + "?used=13", "", 410, "no node has a record of this reservation"},
		refusal{"POST /v1/settle/nonsense?used=1", "", 400, "expected 32 letters"},
		refusal{"POST " + settle, "", 400, "used must be the number of tokens actually used, an integer from 0 to 1000000000"},
		refusal{"POST " + settle + "?used=-1", "", 400, "used must be"},
		refusal{"POST " + settle + "?used=1.5", "", 400, "used must be"},
		refusal{"POST " + settle + "?used=1&used=2", "", 400, "used appears twice"},
		refusal{"POST " + settle + "?used=%zz", "", 400, "invalid query string"},
		refusal{"POST /v1/reserve/per-user/alice?ttl=90", "", 400, "ttl must be a duration with a unit, such as 90s"},
		refusal{"POST /v1/reserve/per-user/alice?ttl=2h", "", 400, "(1s to 1h0m0s)"},
		refusal{"POST /v1/reserve/per-user/alice?ttl=1s&ttl=2s", "", 400, "ttl appears twice"},
		refusal{"POST /v1/reserve/per-user/alice?cost=-1", "", 400, "cost must be"},
		refusal{"POST /v1/reserve/per-user/alice?tll=2m", "", 400, "tll: unknown parameter (accepted: cost, ttl, idempotency_key); did you mean ttl?"},
		refusal{"POST /v1/take/per-user/alice?idempotency-key=a", "", 400, "idempotency-key: unknown parameter (accepted: cost, idempotency_key); did you mean idempotency_key?"},
		refusal{"POST /v1/take/per-user/alice?cots=5", "", 400, "cots: unknown parameter (accepted: cost, idempotency_key); did you mean cost?"},
		refusal{"POST /v1/reserve/per-user/", "", 400, "the key is missing"},
		refusal{"POST /v1/reserve/nope/alice", "", 404, "unknown limit"},
		refusal{"GET " + settle, "", 405, "supports POST"},
		refusal{"GET /v1/reserve/per-user/alice", "", 405, "supports POST"},
	)
	n.Scrape(t,
		`reservations_held{state="open"} 0`, `reservations_held{state="settled"} 1`,
		`reservations_held{state="freed"} 0`, `reservations_held{state="waiting"} 1`,
		`reservations_total{result="reserved"} 1`, `reservations_total{result="refused"} 1`, `reservations_total{result="settled"} 2`,
		`reservations_total{result="repeated"} 2`, `reservations_total{result="contradicted"} 1`,
		`http_requests_total{method="POST",route="/v1/settle/{id}",status="202"} 1`,
		`http_requests_total{method="POST",route="/v1/reserve/{limit}/{key}",status="429"} 1`,
	)
}

// idOfAnother returns the ID of a reservation made by another node of the cluster, whose wall clock
// is ahead by the given duration.
func idOfAnother(t testing.TB, c config.Config, ahead time.Duration) string {
	t.Helper()
	c.WallAhead = ahead
	other, err := inside.New(c)
	if err != nil {
		t.Fatal(err)
	}
	r, err := other.Reserve("per-user", "alice", 1, time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	return r.ID
}
