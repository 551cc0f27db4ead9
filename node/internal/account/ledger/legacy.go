package ledger

import "github.com/openclaw/edge/crdt"

// Older nodes store a crdt.Customer, which has the plan and the block in one register. They store
// and relay what newer nodes send them, so the conversion has to survive a round trip. Otherwise
// the older of the two registers would come back with the later stamp, and win against a write that
// it should lose to.
//
// For that reason the low 16 bits of a stamp, which order writes within one millisecond, also
// encode which register was written:
//
//	┌───┬─────────────┬───────────────────┬───────────┐
//	│ 1 │ counter: 7  │ 0: plan, 1: block │ 0000000   │   a register of an Account
//	└───┴─────────────┴───────────────────┴───────────┘
//
// An older node uses the start of a millisecond as its stamp, or one more than the stamp that it
// replaces, so its stamps never have this form. If the At of a Customer has this form, its Replaces
// holds the stamp of the other register.
const (
	stampMark  = 1 << 15
	stampStep  = 1 << 8
	stampBlock = 1 << 7
)

// nextStamp returns the lowest stamp greater than after that has the form of a plan register, or of
// a block register if block is true.
func nextStamp(after crdt.Stamp, block bool) crdt.Stamp {
	next := (after/stampStep + 1) * stampStep
	if next&stampMark == 0 {
		next = next>>crdt.StampBits<<crdt.StampBits | stampMark
	}
	if block {
		next |= stampBlock
	}
	return next
}

func isRegisterStamp(at crdt.Stamp) bool { return at&(stampMark|(stampBlock-1)) == stampMark }

// Legacy returns the note of a block as the legacy format stores it. It returns "" for a block with
// an expiry, which older nodes would treat as permanent.
func (t Terms) Legacy(note string) string {
	if t.Until != 0 {
		return ""
	}
	return note
}

// Legacy returns the account as older nodes keep it. Its At is 0 if neither plan nor block was written.
func (a *Account) Legacy() crdt.Customer {
	c := crdt.Customer{
		Name: a.Name, Plan: a.Plan.Value, Blocked: a.Block.Legacy(a.Block.Value),
		At: max(a.Plan.At, a.Block.At), Replaces: min(a.Plan.At, a.Block.At),
	}
	if c.At == c.Replaces { // an older node wrote both
		c.Replaces = a.Plan.Replaces
	}
	return c
}

// FromLegacy reverses Account.Legacy. A write of an older node sets both registers.
func FromLegacy(c crdt.Customer) Account {
	a := Account{Name: c.Name, Plan: Register{Value: c.Plan, At: c.At, Replaces: c.Replaces}, Block: Register{Value: c.Blocked, At: c.At, Replaces: c.Replaces}}
	if !isRegisterStamp(c.At) {
		return a
	}
	later, earlier := &a.Plan, &a.Block
	if c.At&stampBlock != 0 {
		later, earlier = earlier, later
	}
	later.Replaces = 0
	earlier.At = c.Replaces
	earlier.Replaces = 0 // the legacy format does not preserve Replaces
	if earlier.At == 0 {
		earlier.Value = ""
	}
	return a
}
