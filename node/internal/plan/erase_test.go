package plan

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/replica/replicatest"
)

var welcome = ledger.GrantName{Limit: "daily", Key: "acme", ID: "welcome"}

func keyedByOrg(string) []string { return []string{"org"} }

// randomWrite returns a grant or an account of org=acme. The grant may be from a time when the
// limit's key had another name.
func randomWrite(random *rand.Rand, at crdt.Stamp) ledger.Record {
	if random.IntN(2) == 0 {
		return &ledger.Grant{GrantName: welcome, Owners: Owners([]string{"org", "team"}[random.IntN(2):][:1], "acme"), At: at,
			Amount: 1 + crdt.Milli(random.IntN(9)), Window: random.Uint32N(2), Until: random.Int64N(9), Revoked: random.IntN(3) == 0}
	}
	value := []string{"", "one", "two"}[random.IntN(3)]
	updates := []ledger.Update{{Plan: &value}, {Block: &value}, {Overrides: []ledger.Override{{Limit: "daily", Capacity: crdt.Milli(random.IntN(3))}}}}
	a := ledger.Account{Name: "org=acme"}
	return new(a.Write(&updates[random.IntN(3)], at))
}

// receive merges a record as if it came from a peer, a store or a backup.
func (n *node) receive(t *testing.T, random *rand.Rand, r ledger.Record) {
	t.Helper()
	var p ledger.Packer
	p.Add(r, 0)
	var err error
	batch := p.Take(nil)
	switch random.IntN(3) {
	case 0:
		err = n.Records().Join(batch, func(uint32) {})
	case 1:
		err = n.Records().Load(batch, n.now, crdt.Readings{})
	default:
		err = n.Records().Restore(batch, crdt.Readings{}, crdt.Readings{})
	}
	if err != nil {
		t.Fatal(err)
	}
}

// purgeIfDue does what a node does after a tombstone has arrived.
func (n *node) purgeIfDue() {
	select {
	case <-n.NewErasure():
		n.Purge(keyedByOrg)
	default:
	}
}

func (n *node) describe() string {
	g, _ := n.Grant(welcome)
	return fmt.Sprint(n.Account("org", "acme"), g, n.Granted("daily", "acme", 0), n.Granted("daily", "acme", 1))
}

func TestOnlyWritesAfterTheLastErasureCountInAnyMergeOrder(t *testing.T) {
	for seed := range uint64(300) {
		random, want := rand.New(rand.NewPCG(seed, 0)), newNode()
		var history []ledger.Record
		for i := range 8 {
			at := crdt.StampAt(want.now.Add(time.Duration(i-8) * time.Second))
			if random.IntN(5) == 0 {
				history, want = append(history, &ledger.Erasure{Who: ledger.WhoIs("org", "acme"), At: at}), newNode()
				continue
			}
			history = append(history, randomWrite(random, at))
			want.receive(t, random, history[i])
		}
		nodes := []*node{newNode(), newNode(), newNode()}
		for _, i := range random.Perm(2 * len(history)) {
			to := random.IntN(3)
			nodes[to].receive(t, random, history[i/2])
			if random.IntN(3) == 0 {
				replicatest.Sync(t, nodes[to].Replica, nodes[(to+1)%3].Replica)
			}
			nodes[random.IntN(3)].purgeIfDue()
		}
		for i := range 4 {
			replicatest.Sync(t, nodes[i%3].Replica, nodes[(i+1)%3].Replica)
		}
		for _, n := range nodes {
			n.purgeIfDue()
			if n.describe() != want.describe() {
				t.Fatalf("seed %d:\n got %s\nwant %s", seed, n.describe(), want.describe())
			}
		}
	}
}

func TestAnErasedGrantIsUnknownBeforeThePurge(t *testing.T) {
	n := newNode()
	n.grant(t, "acme", "welcome", 9)
	n.Erase("org", []string{"acme"}, crdt.StampAt(n.now), crdt.Readings{})
	if _, known := n.Grant(welcome); known {
		t.Error("a new top-up would count as a retry")
	}
	n.grant(t, "acme", "welcome", 5)
	n.Purge(keyedByOrg)
	if n.Granted("daily", "acme", 64) != 5 {
		t.Errorf("granted %d, want 5", n.Granted("daily", "acme", 64))
	}
}

// A top-up that is made after an erasure must follow the erasure's tombstone in a batch. Without
// the tombstone, an older release would merge it with an erased top-up of the same name.
func TestAGrantIsSentAndSavedBehindItsTombstone(t *testing.T) {
	n := newNode()
	n.Erase("org", []string{"acme"}, crdt.StampAt(n.now), crdt.Readings{})
	n.grant(t, "acme", "welcome", 5)
	check := func(_ int, batch []byte) error {
		types := ""
		err := ledger.Each(batch, func(r ledger.Record) { types += fmt.Sprintf("%T ", r) })
		if types != "*ledger.Erasure *ledger.Grant " {
			t.Errorf("the batch has %s", types)
		}
		return err
	}
	sent, _ := n.Records().Pack(nil, []uint32{itemOf(grantItem, 1)}, 1)
	_ = check(0, sent)
	if err := n.Records().Save(t.Context(), []int{int(segment("acme"))}, 1, check); err != nil {
		t.Fatal(err)
	}
}

func TestManyCopiesOfAGrantCountOnceAndConverge(t *testing.T) {
	n, learnt := newNode(), 0
	for range 2 {
		learnt = 0
		for at := range crdt.Stamp(50) {
			n.merge(&ledger.Grant{GrantName: welcome, Amount: 50 - crdt.Milli(at), At: at + 1}, func(uint32) { learnt++ })
		}
	}
	sent, _ := n.Records().Pack(nil, []uint32{itemOf(grantItem, 1)}, 1)
	if got := n.Granted("daily", "acme", 0); got != 50 || learnt > 0 || len(sent) > 300 {
		t.Errorf("granted %d, %d repeated records were new, %d bytes", got, learnt, len(sent))
	}
}

// The account's name contains a secret that looks like a hash. Only the erasure's tombstone tells
// the receiver to replace that name, so the tombstone must arrive first.
func TestAnAccountIsSentBehindItsTombstone(t *testing.T) {
	const secret = "00000000000000000000000000000001"
	hash := string(api.AppendHash(nil, secret))
	n, away := newNode(), newNode()
	away.set(t, secret, "old")
	n.Erase("org", []string{hash, secret}, crdt.StampAt(n.now.Add(time.Second)), crdt.Readings{})
	n.set(t, hash, "new")
	sent, _ := n.Records().Pack(nil, []uint32{itemOf(accountItem, 1)}, 1)
	if err := away.Records().Join(sent, func(uint32) {}); err != nil {
		t.Fatal(err)
	}
	if got := away.Look("org", hash); got.Name != "org="+hash || got.Plan != "new" {
		t.Errorf("got %+v", got)
	}
}

func TestRetriesDoNotMergeAGrantWithAnErasedOne(t *testing.T) {
	n, owners := newNode(), Owners([]string{"org"}, "acme")
	for at := range crdt.Stamp(50) {
		n.merge(&ledger.Grant{GrantName: welcome, Owners: owners, Amount: 5, Window: uint32(min(at, 1)), At: at + 1}, func(uint32) {})
	}
	n.Erase("org", []string{"acme"}, 1, crdt.Readings{})
	n.Purge(keyedByOrg)
	if n.Granted("daily", "acme", 1) != 5 {
		t.Errorf("the grant is not in its own window: %s", n.describe())
	}
}

func TestAnErasedHexSecretLeavesTheNameInAnyMergeOrder(t *testing.T) {
	for seed := range uint64(200) {
		random, n, secret := rand.New(rand.NewPCG(seed, 0)), newNode(), fmt.Sprintf("%016x%016x", seed<<56, seed)
		n.OnlyHashed = func(string) bool { return true }
		hash, at := string(api.AppendHash(nil, secret)), crdt.StampAt(n.now)
		history := []ledger.Record{
			&ledger.Erasure{Who: ledger.WhoIs("org", hash), At: at},
			&ledger.Account{Name: "org=" + secret, Literal: true, Plan: ledger.Register{Value: "new", At: at + 1}},
			&ledger.Account{Name: "org=" + secret, Plan: ledger.Register{Value: "new", At: at + 1}}, // from the legacy format
			&ledger.Account{Name: "org=" + hash, Block: ledger.Register{Value: "unpaid", At: at + 2}},
		}
		for _, i := range random.Perm(len(history)) {
			n.receive(t, random, history[i])
		}
		n.OnlyHashed = nil // lookups now show the stored name
		if got := n.Look("org", hash); got.Name != "org="+hash || got.Plan != "new" || got.Blocked != "unpaid" || n.Len().Customers != 1 {
			t.Fatalf("seed %d: %+v, %+v", seed, got, n.Len())
		}
		n.Erase("org", []string{hash}, at+3, crdt.Readings{})
		if len(n.rows)+len(n.former) > 0 {
			t.Fatalf("seed %d: the secret would find the next account in this row", seed)
		}
	}
}

// A customer whose value is a hash, and one whose value is the hash of that hash, must stay
// separate. The merge order varies, because a node loads the segments of the legacy and the current
// format concurrently.
func TestAHashAndItsHashStayTwoAccountsInAnyMergeOrder(t *testing.T) {
	for seed := range uint64(300) {
		random, n := rand.New(rand.NewPCG(seed, 0)), newNode()
		n.OnlyHashed = func(string) bool { return true }
		first, at := string(api.AppendHash(nil, fmt.Sprint(seed))), crdt.StampAt(n.now)
		hashes := []string{first, string(api.AppendHash(nil, first)), "nobody"}
		erased := random.IntN(3)
		history := []ledger.Record{&ledger.Erasure{Who: ledger.WhoIs("org", hashes[erased]), At: at}}
		want := []string{"one", "two", ""}
		for i := range 4 {
			history = append(history, &ledger.Account{Name: "org=" + hashes[i%2], IsHash: i < 2, Plan: ledger.Register{Value: want[i%2], At: at}})
		}
		for _, i := range random.Perm(len(history)) {
			n.receive(t, random, history[i])
		}
		want[erased] = ""
		for i, hash := range hashes {
			if got := n.Look("org", hash); got.Plan != want[i] || n.Len().Customers != max(1, erased) {
				t.Fatalf("seed %d: customer %d is %+v of %+v, want the plan %q", seed, i, got, n.Len(), want[i])
			}
		}
	}
}
