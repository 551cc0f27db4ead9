package page_test

import (
	"errors"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/testnet/chromium"
	"github.com/openclaw/edge/testnet/local"
)

func TestAnUnreachableNonVoterIsShownButIsNoProblem(t *testing.T) {
	b := chromium.Open(t)
	w := testnet(t, local.Config{Seed: 1, Regions: []local.Region{{Name: "eu", Nodes: 1}, {Name: "us", Nodes: 1}},
		Tune: func(c *config.Config) { c.NoVote = c.Node == "us-1" }})
	enter(b, "http://"+w.Machines()[0].HTTP+"/")
	const member = `.member[data-node="us-1"]`
	b.Until("it is marked", "document.querySelector('"+member+"').innerText.includes('never votes')")
	eu, us := []string{"eu-1"}, []string{"us-1"}
	if err := errors.Join(w.Cut(eu, us), w.Cut(us, eu)); err != nil {
		t.Fatal(err)
	}
	b.Until("it is unreachable, and all is well", chromium.Says(member, "unreachable")+" && "+chromium.Says("#wrong", "No problems found"))
}
