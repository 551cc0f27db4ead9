package page_test

import (
	"errors"
	"testing"

	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

func TestThePageShowsTheCoordinatorWhileThereIsOne(t *testing.T) {
	b := chromium.Open(t)
	limits := local.Limits()[:1]
	limits[0].Strict, limits[0].Backup = true, nil
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}, {Name: "us", Nodes: 1}}, Limits: limits})
	enter(b, "http://"+w.Machines()[0].HTTP+"/")
	const coordinators = `[...document.querySelectorAll(".member .policy")].filter((e) => e.checkVisibility()).length`
	b.Until("one member is the leader", coordinators+" === 1")
	b.Until("the limit is marked", chromium.Says(".limit .policy", "strict"))
	eu, us := []string{"eu-1"}, []string{"us-1"}
	if err := errors.Join(w.Cut(eu, us), w.Cut(us, eu)); err != nil {
		t.Fatal(err)
	}
	b.Until("it reports the outage", chromium.Says("#wrong", "denies all requests to strict limits")+" && "+coordinators+" === 0")
	b.Until("it gives the node's reason", chromium.Says("#wrong", "because they have no leader"))
	b.Until("the advice comes once, and its command is formatted",
		`[...document.querySelectorAll("#wrong code")].filter((e) => e.textContent.startsWith("openclaw-edge forget us-1")).length === 1`)
	b.Until("an idle limit has a plain count of keys", `document.querySelector(".tile:last-child").textContent === "keys in use0"`)
}
