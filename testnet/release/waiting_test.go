package release_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/testnet/internal/released"
	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/tier"
)

func TestAnOlderNodeOwnsNoQueues(t *testing.T) {
	tier.Integration(t)
	const config = "version: 1\nlimits: [{name: slots, capacity: 1, in_flight: true}]\n"
	old := process.Start(t, process.Options{Node: "old", Binary: released.Binary(t, secondRelease), Config: config})
	process.Start(t, process.Options{Node: "b", Config: config, Join: []string{old.Gossip}})
	n := process.Start(t, process.Options{Node: "a", Config: config, Join: []string{old.Gossip}})
	expect(t, old, "POST /v1/wait/reserve/slots/a", http.StatusNotFound)
	for i := range 24 {
		response, body, err := askWith(n, fmt.Sprint("POST /v1/wait/reserve/slots/", i/2), http.Header{api.HeaderWait: {"20s"}})
		if err != nil || response.StatusCode != http.StatusOK {
			t.Fatalf("wait %d: %s (%v)", i, body, err)
		}
		if response, body, err = ask(n, "POST /v1/settle/"+strings.Split(string(body), `"`)[3]); err != nil || response.StatusCode > http.StatusAccepted {
			t.Fatalf("release %d: %s (%v)", i, body, err)
		}
	}
}
