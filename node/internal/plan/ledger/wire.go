package ledger

import (
	"errors"
	"fmt"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
)

// A batch is a format byte, followed by tagged fields in the encoding of protocol buffers. Fields
// with a zero value are left out. Unknown tags are skipped, so that later versions can add fields
// and kinds of records.
//
//	batch     8  then any number of  1: account  2: grant  3: erasure
//	account   1: name  2: plan register  3: block register  4: override, repeated and sorted by limit  5: literal  6: is hash
//	register  1: value  2: at  3: replaces  4: until  5: network
//	override  1: limit  2: capacity  3: rate, as an exact fraction  4: at  5: special capacity (1: zero, 2: unlimited)
//	          6: until  7, 8, 9: take the place of 2, 3 and 5 if there is an until
//	grant     1: limit  2: key  3: id  4: owner, repeated  5: amount  6: window  7: at  8: until  9: revoked  10: source
//	erasure   1: who  2: at  3, 4, 5: the refill clock of each policy  6: the clock of strict limits  7: sources
//
// A reader that does not know fields 6 to 9 of an override therefore reads an override with an
// expiry as removed, rather than as permanent.
const format = 8

const (
	maxOverrides = 2 * crdt.MaxLimits // per account, including tombstones
	maxOwners    = 16
	maxStamp     = crdt.Stamp(crdt.MaxMillis+1) << crdt.StampBits
)

// Record is an *Account, a *Grant or an *Erasure.
type Record interface {
	appendFields(b []byte) []byte
	tag() protowire.Number
}

func (*Account) tag() protowire.Number { return 1 }
func (*Grant) tag() protowire.Number   { return 2 }
func (*Erasure) tag() protowire.Number { return 3 }

func (a *Account) appendFields(b []byte) []byte {
	var room [128]byte
	b = appendBytes(b, 1, a.Name)
	for i, r := range [...]Register{a.Plan, a.Block} {
		fields := appendNumber(appendNumber(appendBytes(room[:0], 1, r.Value), 2, r.At), 3, r.Replaces)
		b = appendBytes(b, protowire.Number(2+i), appendNumber(appendNumber(fields, 4, r.Until), 5, wire.Bit(r.Network)))
	}
	for _, o := range a.Overrides {
		b = appendBytes(b, 4, o.appendFields(room[:0]))
	}
	b = appendNumber(b, 5, wire.Bit(a.Literal))
	return appendNumber(b, 6, wire.Bit(a.IsHash))
}

func (o Override) appendFields(b []byte) []byte {
	var rate []byte
	if o.Rate != (crdt.Rate{}) {
		rate = o.Rate.AppendExact(nil)
	}
	b = appendBytes(b, 1, o.Limit)
	if o.Until == 0 {
		b = appendBytes(appendNumber(b, 2, o.Capacity), 3, rate)
		return appendNumber(appendNumber(b, 4, o.At), 5, uint64(o.Special))
	}
	b = appendNumber(appendNumber(b, 4, o.At), 6, o.Until)
	return appendNumber(appendBytes(appendNumber(b, 7, o.Capacity), 8, rate), 9, uint64(o.Special))
}

func (g *Grant) appendFields(b []byte) []byte {
	b = appendBytes(appendBytes(appendBytes(b, 1, g.Limit), 2, g.Key), 3, g.ID)
	for i := range g.Owners {
		b = appendBytes(b, 4, g.Owners[i][:])
	}
	b = appendNumber(appendNumber(appendNumber(b, 5, g.Amount), 6, g.Window), 7, g.At)
	b = appendNumber(appendNumber(b, 8, g.Until), 9, wire.Bit(g.Revoked))
	return appendNumber(b, 10, g.Source)
}

func (e *Erasure) appendFields(b []byte) []byte {
	b = appendNumber(appendBytes(b, 1, e.Who[:]), 2, e.At)
	for policy, reading := range e.Clock {
		b = appendNumber(b, protowire.Number(3+policy), reading)
	}
	b = appendNumber(b, 6, e.Steady)
	if e.Sources == (Sources{}) {
		return b
	}
	return appendBytes(b, 7, e.Sources[:])
}

func appendBytes[T string | []byte](b []byte, tag protowire.Number, value T) []byte {
	if len(value) == 0 {
		return b
	}
	return append(protowire.AppendVarint(protowire.AppendTag(b, tag, protowire.BytesType), uint64(len(value))), value...)
}

func appendNumber[T ~uint64 | ~int64 | ~uint32](b []byte, tag protowire.Number, value T) []byte {
	if value == 0 {
		return b
	}
	return protowire.AppendVarint(protowire.AppendTag(b, tag, protowire.VarintType), uint64(value))
}

// EmptyBatch returns a valid batch without records.
func EmptyBatch() []byte { return []byte{format} }

// Packer builds batches. The zero value is ready.
type Packer struct{ batch, record []byte }

// Add appends a record to the batch and returns true. If the batch would exceed max bytes, Add
// appends nothing and returns false. The first record of a batch is always accepted, whatever its size.
func (p *Packer) Add(r Record, max int) bool { return p.AddAll([]Record{r}, max) }

// AddAll is Add for records that have to be in the same batch.
func (p *Packer) AddAll(records []Record, max int) bool {
	before := len(p.batch)
	if before == 0 {
		p.batch = append(p.batch, format)
	}
	for _, r := range records {
		p.record = r.appendFields(p.record[:0])
		p.batch = appendBytes(p.batch, r.tag(), p.record)
	}
	if before > 0 && len(p.batch) > max {
		p.batch = p.batch[:before]
		return false
	}
	return true
}

// Take appends the batch to dst, if it is not empty, and begins a new one.
func (p *Packer) Take(dst []byte) []byte {
	dst = append(dst, p.batch...)
	p.batch = p.batch[:0]
	return dst
}

// Each calls visit for each record in a batch. It stops with an error at the first invalid record.
func Each(batch []byte, visit func(Record)) error {
	if len(batch) == 0 || batch[0] != format {
		return fmt.Errorf("%w of accounts: unknown format", wire.ErrBatch)
	}
	err := eachField(batch[1:], func(f field) (err error) {
		var r Record
		switch f.tag {
		case 1:
			r, err = readAccount(f.bytes)
		case 2:
			r, err = readGrant(f.bytes)
		case 3:
			r, err = readErasure(f.bytes)
		}
		if r != nil && err == nil {
			visit(r)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("%w of accounts: %w", wire.ErrBatch, err)
	}
	return nil
}

// field is a decoded protobuf field. Depending on its wire type, either bytes or number is set.
type field struct {
	tag    protowire.Number
	bytes  []byte
	number uint64
}

func eachField(b []byte, visit func(field) error) error {
	for len(b) > 0 {
		tag, kind, n := protowire.ConsumeTag(b)
		if n < 0 {
			return protowire.ParseError(n)
		}
		f, rest := field{tag: tag}, b[n:]
		switch kind {
		case protowire.BytesType:
			f.bytes, n = protowire.ConsumeBytes(rest)
		case protowire.VarintType:
			f.number, n = protowire.ConsumeVarint(rest)
		default:
			return errors.New("unsupported field type")
		}
		if n < 0 {
			return protowire.ParseError(n)
		}
		if err := visit(f); err != nil {
			return err
		}
		b = rest[n:]
	}
	return nil
}

// valid returns err if it is not nil. Otherwise it returns an "invalid record" error if ok is false.
func valid(err error, ok bool, record string) error {
	if err == nil && !ok {
		return errors.New("invalid " + record)
	}
	return err
}

func isStamp(at crdt.Stamp) bool { return at > 0 && at < maxStamp }

func hasLength(text string, most int) bool { return text != "" && len(text) <= most }

func readAccount(b []byte) (*Account, error) {
	a := new(Account)
	err := eachField(b, func(f field) (err error) {
		switch f.tag {
		case 1:
			a.Name = string(f.bytes)
		case 2:
			a.Plan, err = readRegister(f.bytes, crdt.MaxName)
		case 3:
			a.Block, err = readRegister(f.bytes, crdt.MaxBlocked)
		case 4:
			o, err := readOverride(f.bytes)
			n := len(a.Overrides)
			a.Overrides = append(a.Overrides, o)
			return valid(err, n == 0 || n < maxOverrides && a.Overrides[n-1].Limit < o.Limit, "list of overrides")
		case 5:
			a.Literal = f.number != 0
		case 6:
			a.IsHash = f.number != 0
		}
		return err
	})
	key, value, _ := strings.Cut(a.Name, "=")
	validName := key != "" && value != "" && len(a.Name) <= crdt.MaxCustomer
	return a, valid(err, validName && a.Changed() > 0 && a.Plan.Terms == Terms{}, "account")
}

func readRegister(b []byte, most int) (r Register, err error) {
	err = eachField(b, func(f field) error {
		switch f.tag {
		case 1:
			r.Value = string(f.bytes)
		case 2:
			r.At = crdt.Stamp(f.number)
		case 3:
			r.Replaces = crdt.Stamp(f.number)
		case 4:
			r.Until = crdt.Stamp(f.number)
		case 5:
			r.Network = f.number != 0
		}
		return nil
	})
	validTerms := r.Terms == Terms{} || r.Value != "" && r.Until < maxStamp
	return r, valid(err, len(r.Value) <= most && isStamp(r.At) && r.Replaces < r.At && validTerms, "register")
}

func readOverride(b []byte) (o Override, err error) {
	var permanent, temporary bool // whether tags of a permanent override (2, 3, 5) or an expiring one (7, 8, 9) were seen
	err = eachField(b, func(f field) error {
		ok := true
		permanent, temporary = permanent || f.tag == 2 || f.tag == 3 || f.tag == 5, temporary || f.tag >= 7 && f.tag <= 9
		switch f.tag {
		case 1:
			o.Limit = string(f.bytes)
		case 2, 7:
			o.Capacity, ok = crdt.Milli(f.number), f.number <= uint64(crdt.MaxCapacity)
		case 3, 8:
			o.Rate, ok = crdt.ParseExact(string(f.bytes))
		case 4:
			o.At = crdt.Stamp(f.number)
		case 6:
			o.Until = crdt.Stamp(f.number)
		case 5, 9:
			o.Special, ok = Special(f.number), f.number <= uint64(Unlimited)
		}
		return valid(nil, ok, "override")
	})
	validPermanent := o.Until == 0 && !temporary
	validTemporary := isStamp(o.Until) && o.IsSet() && !permanent
	validEnd := validPermanent || validTemporary
	validCapacity := o.Special == 0 || o.Capacity == 0
	return o, valid(err, hasLength(o.Limit, crdt.MaxName) && isStamp(o.At) && validEnd && validCapacity, "override")
}

func readGrant(b []byte) (*Grant, error) {
	g := new(Grant)
	err := eachField(b, func(f field) error {
		ok := true
		switch f.tag {
		case 1:
			g.Limit = string(f.bytes)
		case 2:
			g.Key = string(f.bytes)
		case 3:
			g.ID = string(f.bytes)
		case 4:
			if ok = len(f.bytes) == len(Who{}) && len(g.Owners) < maxOwners; ok {
				g.Owners = append(g.Owners, Who(f.bytes))
			}
		case 5:
			g.Amount, ok = crdt.Milli(f.number), f.number <= uint64(crdt.MaxCapacity)
		case 6:
			g.Window, ok = uint32(f.number), f.number < 1<<32
		case 7:
			g.At = crdt.Stamp(f.number)
		case 8:
			g.Until, ok = int64(f.number), f.number < 1<<40
		case 9:
			g.Revoked = f.number != 0
		case 10:
			g.Source, ok = Source(f.number), f.number < 1<<32
		}
		return valid(nil, ok, "grant")
	})
	named := hasLength(g.Limit, crdt.MaxName) && len(g.Key) <= crdt.MaxKey && hasLength(g.ID, MaxGrantID)
	return g, valid(err, named && g.Amount > 0 && isStamp(g.At), "grant")
}

func readErasure(b []byte) (*Erasure, error) {
	e, named := new(Erasure), false
	err := eachField(b, func(f field) error {
		switch f.tag {
		case 1:
			if named = len(f.bytes) == len(e.Who); named {
				e.Who = Who(f.bytes)
			}
		case 2:
			e.At = crdt.Stamp(f.number)
		case 6:
			e.Steady = crdt.Instant(f.number)
			return valid(nil, f.number < 1<<63, "erasure")
		case 7:
			copy(e.Sources[:], f.bytes)
			return valid(nil, len(f.bytes) == len(e.Sources), "erasure")
		case 3, 4, 5:
			e.Clock[f.tag-3] = crdt.Instant(f.number)
			return valid(nil, f.number < 1<<63, "erasure")
		}
		return nil
	})
	return e, valid(err, named && isStamp(e.At), "erasure")
}
