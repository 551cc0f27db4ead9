package ledger

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"math/rand/v2"
	"reflect"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
)

var noon = crdt.StampAt(time.Date(2026, 1, 1, 12, 0, 0, 0, time.UTC))

func text(s string) *string { return &s }

// toLegacy converts an account as the previous release does when it stores it.
func toLegacy(a *Account) crdt.Customer {
	c := crdt.Customer{
		Name: a.Name, Plan: a.Plan.Value, Blocked: a.Block.legacyNote(a.Block.Value),
		At: max(a.Plan.At, a.Block.At), Replaces: min(a.Plan.At, a.Block.At),
	}
	if c.At == c.Replaces { // an older node wrote both
		c.Replaces = a.Plan.Replaces
	}
	return c
}

// compareLegacy orders two values of a customer as the releases that merged format 6 did.
func compareLegacy(a, b crdt.Customer) int {
	return cmp.Or(cmp.Compare(a.At, b.At), cmp.Compare(a.Plan, b.Plan), cmp.Compare(a.Blocked, b.Blocked), cmp.Compare(a.Replaces, b.Replaces))
}

// history returns the states of an account on three replicas with skewed clocks, as they write and
// merge at random. One replica is an older node, which stores a crdt.Customer.
func history(r *rand.Rand) (states []Account) {
	replicas, older := [2]Account{{Name: "org=acme"}, {Name: "org=acme"}}, crdt.Customer{Name: "org=acme"}
	value := func() string { return []string{"", "a", "b"}[r.IntN(3)] }
	for step := range 30 {
		a, now := &replicas[r.IntN(2)], noon+crdt.Stamp(step/4+r.IntN(3))<<crdt.StampBits
		var in Account
		switch r.IntN(7) {
		case 0:
			in = a.Write(&Update{Plan: text(value())}, now)
		case 1:
			in = a.Write(&Update{Block: text(value()), Terms: Terms{noon * crdt.Stamp(r.IntN(3)), r.IntN(2) == 0}}, now)
		case 2:
			rate, _ := crdt.RateOf(uint64(r.IntN(3)), time.Second)
			o := Override{Limit: "x" + value(), Capacity: crdt.Milli(r.IntN(2) * r.IntN(3)), Rate: rate}
			if o.Capacity == 0 {
				o.Special = Special(r.IntN(3))
			}
			if o.IsSet() {
				o.Until = noon * crdt.Stamp(step%3)
			}
			in = a.Write(&Update{Overrides: []Override{o}}, now)
		case 3:
			in = replicas[r.IntN(2)]
		case 4:
			older.Plan = value()
			older.Replaces, older.At = older.At, max(now, older.At+1)
			in = FromLegacy(older)
		case 5:
			if c := toLegacy(a); compareLegacy(c, older) > 0 {
				older = c
			}
			in = FromLegacy(older)
		default:
			in = a.Write(&Update{Plan: text(value()), Block: text(value())}, now)
		}
		a.Merge(&in)
		states = append(states, in, *a)
	}
	return states
}

func TestAccountsMergeInAnyOrder(t *testing.T) {
	for seed := range uint64(300) {
		r := rand.New(rand.NewPCG(seed, 0))
		states := history(r)
		states = append(states, states[:10]...)
		var want Account
		for round := range 5 {
			r.Shuffle(len(states), func(i, j int) { states[i], states[j] = states[j], states[i] })
			var got Account
			for i := range states {
				got.Merge(&states[i])
			}
			if round > 0 && !reflect.DeepEqual(got, want) {
				t.Fatalf("seed %d:\n%+v\n%+v", seed, got, want)
			}
			want = got
		}
	}
}

// An account that makes a round trip through the legacy format, on an older node or in a store,
// must not win against a concurrent write.
func TestTheLegacyFormatKeepsBothStamps(t *testing.T) {
	for seed := range uint64(300) {
		for _, a := range history(rand.New(rand.NewPCG(seed, 0))) {
			c := toLegacy(&a)
			back := FromLegacy(c)
			ordered := c.At == 0 || c.At > c.Replaces
			sameStamps := back.Plan.At == a.Plan.At && back.Block.At == a.Block.At
			sameValues := back.Plan.Value == a.Plan.Value && back.Block.Value == a.Block.legacyNote(a.Block.Value)
			if !ordered || !sameStamps || !sameValues {
				t.Fatalf("seed %d: %+v comes back as %+v", seed, a, back)
			}
			if merged := a; a.Block.Terms != (Terms{}) && (merged.Merge(&back) && merged.Block != a.Block || a.Block.Overrules(back.Block)) {
				t.Fatalf("seed %d: %+v conflicts with its own copy %+v", seed, a, back)
			}
		}
	}
}

// Writes with the same stamp differ only in their values and terms, which random histories rarely
// produce.
func TestTiesAreBrokenAlikeOnAllNodes(t *testing.T) {
	var all []Account
	for _, terms := range []Terms{{}, {Until: 1}, {Until: 2}, {Network: true}, {Until: 1, Network: true}} {
		for special := range Unlimited + 1 {
			all = append(all, (&Account{Name: "org=acme"}).Write(&Update{Block: text("abuse"), Terms: terms, Overrides: []Override{{Limit: "x", Special: special}}}, noon))
		}
	}
	for _, a := range all {
		for _, b := range all {
			ab, ba := a, b
			ab.Merge(&b)
			ba.Merge(&a)
			if !reflect.DeepEqual(ab, ba) || ab.Merge(&a) || ab.Merge(&b) {
				t.Fatalf("%+v and %+v merge to %+v or %+v", a, b, ab, ba)
			}
		}
	}
}

func TestAWriteOfTheSameValueWins(t *testing.T) {
	var here Account
	first := here.Write(&Update{Plan: text("pro")}, noon)
	here.Merge(&first)
	unseen := here.Write(&Update{Plan: text("free")}, noon+1<<crdt.StampBits)
	again := here.Write(&Update{Plan: text("pro")}, noon+2<<crdt.StampBits)
	here.Merge(&again)
	here.Merge(&unseen)
	if here.Plan.Value != "pro" {
		t.Errorf("the plan is %q", here.Plan.Value)
	}
}

func TestOfTwoGrantsWithOneIDTheLargerCounts(t *testing.T) {
	for _, amounts := range [][2]crdt.Milli{{5, 7}, {7, 5}} {
		g := Grant{Amount: amounts[0]}
		g.Merge(&Grant{Amount: amounts[1]})
		if g.Counts() != 7 {
			t.Errorf("%v: %d", amounts, g.Counts())
		}
		g.Merge(&Grant{Amount: 1, Revoked: true})
		g.Merge(&Grant{Amount: 9})
		if g.Counts() != 0 {
			t.Errorf("a retry has undone the revocation: %+v", g)
		}
	}
}

func examples() []Record {
	rate, _ := crdt.ParseRate("600/m")
	return []Record{
		&Account{Name: "org=acme", Plan: Register{Value: "pro", At: 300, Replaces: 200}, Block: Register{At: 400}, Overrides: []Override{{"burst", 200_000, rate, 500, 0, 0}, {Limit: "old", At: 600}}},
		&Grant{GrantName{"daily", "acme", "evt_1"}, []Who{WhoIs("org", "acme")}, 0, 50_000, 64, 700, 1_800_000_000, true},
		&Erasure{WhoIs("ORG", "acme"), 800, crdt.Readings{5, 0, 7}, 0, Sources{}},
		&Account{Name: "ip=10.0.0.0/8", Block: Register{"abuse", 9, 0, Terms{99, true}}, Overrides: []Override{{Limit: "a", At: 1, Special: Zero}, {Limit: "b", At: 2, Special: Unlimited}}},
		&Erasure{Who: WhoIs("org", "acme"), At: 800, Steady: 9},
	}
}

func pack(records []Record) []byte {
	var p Packer
	for _, r := range records {
		p.Add(r, 1<<30)
	}
	return p.Take(nil)
}

func unpack(batch []byte) (records []Record, err error) {
	err = Each(batch, func(r Record) { records = append(records, r) })
	return records, err
}

const golden = "080a400a086f72673d61636d65120b0a0370726f10ac0218c8011a0310900322180a05627572737410c09a0c1a08312f31303030303020f40322080a036f6c6420d80412370a056461696c79120461636d651a056576745f3122109700da984ae7c963a20a5ba7cd5ebcaa28d08603304038bc054080a4a7da0648011a190a109700da984ae7c963a20a5ba7cd5ebcaa10a00618052807" +
	"0a300a0d69703d31302e302e302e302f381a0d0a05616275736510092063280122070a01612001280122070a016220022802" +
	"1a170a109700da984ae7c963a20a5ba7cd5ebcaa10a0063009"

func TestTheFormatIsStable(t *testing.T) {
	batch := pack(examples())
	if got := hex.EncodeToString(batch); got != golden {
		t.Errorf("the batch is\n%s", got)
	}
	var got []Record
	if err := Each(append(batch, 15<<3|2, 1, 'x'), func(r Record) { got = append(got, r) }); err != nil || !reflect.DeepEqual(got, examples()) {
		t.Errorf("with a later version's record: %+v, %v", got, err)
	}
	if Each(batch[:len(batch)-1], func(Record) {}) == nil {
		t.Error("a truncated batch is accepted")
	}
}

// An older node skips the fields that it does not know, and sends the rest back.
func TestAnOlderNodeReadsAnOverrideWithAnExpiryAsRemoved(t *testing.T) {
	rate, _ := crdt.ParseRate("600/m")
	for fields, o := range map[string]Override{
		"3063" + "3805" + "4208312f313030303030": {Limit: "a", At: 1, Until: 99, Capacity: 5, Rate: rate},
		"3063" + "4802":                          {Limit: "a", At: 1, Until: 99, Special: Unlimited},
	} {
		const known = "0a0161" + "2001" // the limit and the stamp
		encoded := o.appendFields(nil)
		if got, err := readOverride(encoded); hex.EncodeToString(encoded) != known+fields || got != o || err != nil {
			t.Errorf("%x is read as %+v: %v", encoded, got, err)
		}
		if echo, err := readOverride(encoded[:len(known)/2]); echo.IsSet() || echo.replaces(o) || !o.replaces(echo) || err != nil {
			t.Errorf("an older node has %+v: %v", echo, err)
		}
	}
}

func TestAnOverrideThatHasEndedIsDroppedLikeATombstone(t *testing.T) {
	a := Account{Overrides: []Override{{Limit: "a", At: 1, Until: 99, Capacity: 5}}}
	if a.DropTombstones(98) || !a.DropTombstones(99) || a.Changed() != 0 {
		t.Errorf("%+v", a)
	}
}

func TestABatchKeepsToItsSize(t *testing.T) {
	var p Packer
	n := 0
	for p.Add(&Account{Name: fmt.Sprint("org=", n), Plan: Register{Value: "pro", At: noon}}, 1000) {
		n++
	}
	batch := p.Take(nil)
	if got, err := unpack(batch); len(batch) > 1000 || len(batch) < 950 || len(got) != n || err != nil {
		t.Errorf("%d of %d records in %d bytes: %v", len(got), n, len(batch), err)
	}
}

func FuzzAcceptedRecordsSurviveARoundTrip(f *testing.F) {
	f.Add(pack(examples()))
	f.Fuzz(func(t *testing.T, batch []byte) {
		records, _ := unpack(batch)
		if again, err := unpack(pack(records)); len(records) > 0 && (err != nil || !reflect.DeepEqual(again, records)) {
			t.Errorf("%+v became %+v: %v", records, again, err)
		}
	})
}

// A named key with the value "Bearer " normalizes to an empty key. If a grant with that key could
// not be decoded, the other records in its batch would be lost too.
func TestAGrantWithAnEmptyKeyIsReadBack(t *testing.T) {
	records := examples()
	records[1].(*Grant).Key = ""
	if got, err := unpack(pack(records)); err != nil || !reflect.DeepEqual(got, records) {
		t.Errorf("got %+v, %v", got, err)
	}
}
