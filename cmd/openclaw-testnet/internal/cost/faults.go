package cost

import (
	"slices"
	"time"

	"github.com/openclaw/edge/testnet/local"
)

// The times of a run, from the start of its bubble.
const (
	loadStart   = 25 * time.Second
	faultStart  = 30 * time.Second
	restartsEnd = 90 * time.Second // the crash and the rolling restart are over

	recovery = 20 * time.Second // how long the load continues after a fault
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
	start, end  time.Duration
	steps       []step // in the order of their times
}

type step struct {
	at time.Duration
	do func(*local.Testnet) error
}

// faultsOf returns all faults, given the duration of the partition and of the lost region.
func faultsOf(duration time.Duration) []fault {
	end := faultStart + duration
	const firstRestart = faultStart + 5*time.Second
	return []fault{
		{noFault, "The cluster is healthy. Its figures are the cost of replication alone.", loadStart, max(end, restartsEnd), nil},
		{partition, "eu is cut off for " + elapsed(duration) + ". Its callers stay with it, even while /readyz fails.", faultStart, end, []step{
			{faultStart, func(net *local.Testnet) error { return net.Cut(hit, spared) }},
			{faultStart, func(net *local.Testnet) error { return net.Cut(spared, hit) }},
			{end, func(net *local.Testnet) error { return net.Heal(hit, spared) }},
		}},
		{lostRegion, "eu fails, and returns after " + elapsed(duration) + ".", faultStart, end, []step{
			onNode(faultStart, (*local.Testnet).Crash, "eu-1"),
			onNode(end, (*local.Testnet).Start, "eu-1"),
		}},
		{crash, "eu's node crashes under load, and restarts after 5 s.", firstRestart, restartsEnd, []step{
			onNode(firstRestart, (*local.Testnet).Crash, "eu-1"),
			onNode(firstRestart+5*time.Second, (*local.Testnet).Start, "eu-1"),
		}},
		{rollingRestart, "Every 20 s, another node stops for 10 s.", firstRestart, restartsEnd, restarts(firstRestart)},
	}
}

func onNode(at time.Duration, do func(*local.Testnet, string) error, name string) step {
	return step{at, func(net *local.Testnet) error { return do(net, name) }}
}

func restarts(at time.Duration) (steps []step) {
	for _, name := range slices.Concat(hit, spared) {
		steps = append(steps, onNode(at, (*local.Testnet).Stop, name), onNode(at+10*time.Second, (*local.Testnet).Start, name))
		at += 20 * time.Second
	}
	return steps
}
