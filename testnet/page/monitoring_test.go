package page

import (
	"encoding/json"
	"net/http"
	"testing"

	"github.com/openclaw/edge/testnet/local"
	"github.com/openclaw/edge/testnet/tier"
)

func TestTargetsAreServedWithoutAlerts(t *testing.T) {
	tier.Integration(t)
	url := serveLocal(t, local.Config{}, nil).url
	get := func(url string, want int) *http.Response {
		t.Helper()
		res, err := http.Get(url)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { res.Body.Close() })
		if res.StatusCode != want {
			t.Fatalf("%s: %s, want %d", url, res.Status, want)
		}
		return res
	}
	get(url+"alerts", http.StatusNoContent)
	var groups []struct{ Targets []string }
	if err := json.NewDecoder(get(url+"targets", http.StatusOK).Body).Decode(&groups); err != nil {
		t.Fatal(err)
	}
	if len(groups) != 1 || len(groups[0].Targets) != 6 {
		t.Fatalf("got %v, want six targets", groups)
	}
	for _, target := range groups[0].Targets {
		get("http://"+target+"/metrics", http.StatusOK)
	}
}
