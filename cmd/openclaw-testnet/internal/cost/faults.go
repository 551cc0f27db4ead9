package cost

import (
	"slices"
	"time"

	"github.com/openclaw/edge/testnet/local"
)

// The times of a run, from the start of its bubble. A window of a minute ends in the middle of the fault.
const (
	loadStart  = 25 * time.Second
	faultStart = 30 * time.Second
	faultEnd   = 90 * time.Second
	loadEnd    = 110 * time.Second
)

// midnight is the time at the start of a bubble.
var midnight = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

var (
	oneNode      = []local.Region{{Name: "eu", Nodes: 1}}
	threeRegions = []local.Region{{Name: "eu", Nodes: 1}, {Name: "us", Nodes: 1}, {Name: "ap", Nodes: 1}}

	// Faults hit eu, because eu-1 starts the cluster and so normally leads the strict limits.
	hit    = []string{"eu-1"}
	spared = []string{"us-1", "ap-1"}
)

const (
	noFault        = "no fault"
	partition      = "partition"
	lostRegion     = "lost region"
	crash          = "crash"
	rollingRestart = "rolling restart"
)

// fault is what happens to the cluster in one run.
type fault struct {
	Name, About string
	steps       []step // in the order of their times
}

type step struct {
	at time.Duration
	do func(*local.Testnet) error
}

var faults = []fault{
	{noFault, "The cluster is healthy. Its figures are the cost of replication alone.", nil},
	{partition, "eu is cut off for 60 s. Its callers stay with it, even while /readyz fails.", []step{
		{faultStart, func(net *local.Testnet) error { return net.Cut(hit, spared) }},
		{faultStart, func(net *local.Testnet) error { return net.Cut(spared, hit) }},
		{faultEnd, func(net *local.Testnet) error { return net.Heal(hit, spared) }},
	}},
	{lostRegion, "eu fails, and returns after 60 s. Its callers move to the next region at once.", []step{
		onNode(faultStart, (*local.Testnet).Crash, "eu-1"),
		onNode(faultEnd, (*local.Testnet).Start, "eu-1"),
	}},
	{crash, "eu's node crashes under load, and restarts after 5 s. Its callers move to the next region at once.", []step{
		onNode(faultStart+5*time.Second, (*local.Testnet).Crash, "eu-1"),
		onNode(faultStart+10*time.Second, (*local.Testnet).Start, "eu-1"),
	}},
	{rollingRestart, "Every 20 s, another node stops for 10 s. Its callers move to the next region at once.", restarts()},
}

func onNode(at time.Duration, do func(*local.Testnet, string) error, name string) step {
	return step{at, func(net *local.Testnet) error { return do(net, name) }}
}

func restarts() (steps []step) {
	at := faultStart + 5*time.Second
	for _, name := range slices.Concat(hit, spared) {
		steps = append(steps, onNode(at, (*local.Testnet).Stop, name), onNode(at+10*time.Second, (*local.Testnet).Start, name))
		at += 20 * time.Second
	}
	return steps
}
