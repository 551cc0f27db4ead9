package accounts

import (
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/nodetest/inside"
	"github.com/openclaw/edge/testnet/memnet"
	"github.com/openclaw/edge/testnet/seeds"
)

var orderFiles = [2]string{`
limits:
  - {name: calls, key: org, capacity: 10, refill_rate: 5}
  - {name: quota, key: org, capacity: 10, window: day}
plans: {pro: {calls: 50}, slow: {}}`, `
limits:
  - {name: calls, key: org, capacity: 100, refill_rate: 1}
  - {name: quota, key: org, capacity: 100, window: day, on_partition: open}
  - {name: added, key: org, capacity: 100, window: month}
plans: {pro: {calls: {capacity: 90000000, refill_rate: 3}, quota: 90000000}, slow: {calls: {capacity: 5000, refill_rate: 1/h}}}`}

// piece is a batch of one collection, as a peer or a store could deliver it.
type piece struct {
	kind  uint8
	batch []byte
	isSet bool
}

// A starting node gets limits, plans, grants and buckets of different ages from stores and peers.
// Whatever the order, and whichever file it started with, it ends in the same state.
func TestStateDoesNotDependOnTheOrderOfArrival(t *testing.T) {
	seeds.SkipSlow(t)
	seeds.Run(t, 10, func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		harness.Story(t, 2, orderFiles[0], func(net *memnet.Network, nodes []*harness.Operator) {
			pieces := recordPieces(t, r, net, nodes)
			var want string
			for round := range 8 {
				r.Shuffle(len(pieces), func(i, j int) { pieces[i], pieces[j] = pieces[j], pieces[i] })
				got := stateAfter(t, r, nodes[0].Node, pieces)
				if round > 0 && got != want {
					t.Errorf("one order gives\n%s\nand another\n%s", want, got)
					return
				}
				want = got
			}
		})
	})
}

// recordPieces runs random operations on two nodes, which are partitioned toward the end, and
// returns samples of their replicated state.
func recordPieces(t *testing.T, r *rand.Rand, net *memnet.Network, nodes []*harness.Operator) (pieces []piece) {
	for step := range 120 {
		o, org, n := nodes[r.IntN(2)], fmt.Sprint("o", r.IntN(4)), 1+r.IntN([]int{20, 80_000_000}[r.IntN(2)])
		limit := []string{"calls", "quota", "added"}[r.IntN(3)]
		o.Send([]string{
			fmt.Sprintf("POST /v1/take/%s/%s?cost=%d", limit, org, n),
			fmt.Sprintf("POST /v1/charge/%s/%s?cost=%d", limit, org, n),
			fmt.Sprintf("POST /v1/charge/%s/%s?cost=%d", limit, org, n),
			fmt.Sprintf("POST /v1/credit/%s/%s?tokens=%d", limit, org, n%50),
			fmt.Sprintf("POST /v1/topup/%s/%s?tokens=%d", limit, org, n),
			fmt.Sprintf("PUT /-/plans/org=%s?plan=%s", org, []string{"", "pro", "slow"}[r.IntN(3)]),
			fmt.Sprintf(`PUT /-/plans/org=%s {"overrides":{"calls":{"capacity":%d,"refill_rate":"%d/d"}}}`, org, n, 1+n%5000),
		}[r.IntN(7)], fmt.Sprint(r.IntN(5)))
		time.Sleep(time.Duration(r.IntN(300)) * time.Millisecond)
		switch step {
		case 20:
			o.Reload(2, orderFiles[1])
		case 90:
			harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine)
		}
		if step > 25 && step%10 >= 8 {
			pieces = append(pieces, piecesOf(t, nodes[step%2].Node)...)
		}
	}
	harness.Partition(net, false, nodes[0].Machine, nodes[1].Machine)
	return pieces
}

func piecesOf(t *testing.T, n *inside.Node) (pieces []piece) {
	for _, kind := range n.Replicated().Kinds {
		segments := make([]int, kind.Segments)
		for i := range segments {
			segments[i] = i
		}
		err := kind.Save(t.Context(), segments, 1<<16, func(_ int, batch []byte) error {
			pieces = append(pieces, piece{kind: kind.ID, batch: slices.Clone(batch)})
			return nil
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	set, _ := n.Buckets().Pack(nil, []uint32{0}, 1<<16)
	return append(pieces, piece{account.BucketsKind, set, true})
}

// stateAfter delivers the pieces to a new node, each from a peer or from a store, and describes all
// its customers.
func stateAfter(t *testing.T, r *rand.Rand, source *inside.Node, pieces []piece) string {
	file := r.IntN(2)
	c := fixture.WithFile(t, config.Default().Embedded(), harness.AccountsFile(1+file, orderFiles[file]))
	c.Logger = slog.New(slog.DiscardHandler)
	n, err := inside.New(c)
	if err != nil {
		t.Fatal(err)
	}
	readings := source.Refill().Readings()
	for p := range crdt.Policies {
		n.Refill().Shown[p].Store(int64(readings[p]))
	}
	kinds := n.Replicated().Kinds
	for queue := slices.Clone(pieces); len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		kind := kinds[slices.IndexFunc(kinds, func(k replica.Kind) bool { return k.ID == p.kind })]
		if p.isSet || r.IntN(2) == 0 {
			err = kind.Join(p.batch, func(uint32) {})
		} else {
			err = kind.Load(p.batch, time.Now(), readings)
		}
		if errors.Is(err, gossip.ErrNotYet) {
			queue = append(queue, p)
		} else if err != nil {
			t.Fatal(err)
		}
		if r.IntN(10) == 0 { // sometimes simulate a metrics scrape and a gossip round, which read the partial state
			n.Limiter.Stats()
			ids, _ := n.Buckets().Scan(0, nil, 1000)
			n.Buckets().Pack(nil, ids, 1<<20)
		}
	}
	var state strings.Builder
	for i := range 4 {
		org := fmt.Sprint("o", i)
		fmt.Fprintln(&state, n.Customers().Account("org", org))
		for _, name := range []string{"calls", "quota", "added"} {
			b := n.LookAt(n.Find(name), org)
			fmt.Fprintln(&state, "   ", name, "used", b.Used, "of", b.Limit.Base(), "and", b.ToppedUp)
		}
	}
	return state.String()
}
