package ledger

import "github.com/openclaw/edge/crdt"

// The legacy format is a crdt.Customer, which has the plan and the block in one register. Stores may
// have it, and a node that is rolled back writes it again, so the conversion has to survive a round
// trip. Otherwise the older of the two registers would come back with the later stamp, and win
// against a write that it should lose to.
//
// For that reason the low 16 bits of a stamp, which order writes within one millisecond, also
// encode which register was written:
//
//	┌───┬─────────────┬───────────────────┬───────────┐
//	│ 1 │ counter: 7  │ 0: plan, 1: block │ 0000000   │   a register of an Account
//	└───┴─────────────┴───────────────────┴───────────┘
//
// A Customer that was never an Account has the start of a millisecond as its stamp, or one more than
// the stamp that it replaces, so it never has this form. If the At of a Customer has this form, its
// Replaces holds the stamp of the other register.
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

// legacyNote returns the note of a block as the legacy format stores it. It returns "" for a block
// with an expiry, which that format cannot express.
func (t Terms) legacyNote(note string) string {
	if t.Until != 0 {
		return ""
	}
	return note
}

// FromLegacy converts a customer in the legacy format. One that was never an Account sets
// both registers.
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
