package crdt

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// In the tagged format, a definition ends with an array of fields. They are sorted by tag, and absent if the setting has its zero value:
//
//	field: [tag, value: bin]
//
// A later version adds a setting, or a value that a known tag cannot hold, under a new tag. This version passes such a field on, and does not
// enforce the limit: see Settings.Unknown.
const (
	tagAmount       = 1  // the name
	tagInFlight     = 2  // empty
	tagMaxRate      = 3  // numerator and denominator, 8 bytes each, big-endian
	tagExempt       = 4  // for each network: 1 byte with the length of the address (4 or 16), the address, 1 byte with the prefix length
	tagPlanEntry    = 5  // empty
	tagWindowLength = 6  // as in a config file: 5h, 14d
	tagMonthStarts  = 7  // the day, in decimal digits
	tagWarnMore     = 8  // 1 byte for each percentage
	tagUnknownWords = 9  // the text
	tagLockout      = 10 // milliseconds, in decimal digits
	tagWhen         = 11 // see encodeConditions
	tagUnless       = 12 // the same
	tagStrict       = 20 // empty

	maxTag    = 1<<16 - 1
	maxFields = 256
)

type field struct {
	tag   uint64
	value []byte
}

// fields returns the settings that have no fixed position in a definition.
func (d *Definition) fields() (all []field) {
	add := func(tag uint64, present bool, value []byte) {
		if present {
			all = append(all, field{tag, value})
		}
	}
	var exempt []byte
	for _, net := range d.Exempt {
		addr := net.Addr().AsSlice()
		exempt = append(append(append(exempt, byte(len(addr))), addr...), byte(net.Bits()))
	}
	add(tagAmount, d.Amount != "", []byte(d.Amount))
	add(tagInFlight, d.InFlight, []byte{})
	add(tagMaxRate, d.MaxRate != Rate{}, binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, d.MaxRate.num), d.MaxRate.den))
	add(tagExempt, len(exempt) > 0, exempt)
	add(tagPlanEntry, d.PlanEntry, []byte{})
	if d.Window.Own() {
		add(tagWindowLength, d.Interval().Length() > 0, []byte(d.Interval().String()))
		add(tagMonthStarts, d.Window.Starts() > 0, []byte(strconv.Itoa(d.Window.Starts())))
	}
	add(tagWarnMore, len(d.WarnMore) > 0, d.WarnMore)
	add(tagUnknownWords, d.UnknownWords != "", []byte(d.UnknownWords))
	add(tagLockout, d.Lockout > 0, []byte(strconv.FormatInt(d.Lockout.Milliseconds(), 10)))
	add(tagWhen, len(d.When) > 0, encodeConditions(d.When))
	add(tagUnless, len(d.Unless) > 0, encodeConditions(d.Unless))
	add(tagStrict, d.Strict, []byte{})
	all = append(all, d.unknownFields...)
	slices.SortFunc(all, func(a, b field) int { return cmp.Compare(a.tag, b.tag) })
	return all
}

// needsTags tells whether released nodes would reject or misread a definition, even if its words fit the text format.
func (d *Definition) needsTags() bool {
	return len(d.unknownFields) > 0 || d.Capacity == 0 || d.Capacity == Unlimited || d.Window == Custom || d.Lockout > 0 || d.Strict ||
		d.Conditional() || d.HasExtendedKey() || !d.Rate.isDecimal() || !d.MaxRate.isDecimal() || d.Backup != nil && !d.Backup.Rate.isDecimal()
}

func (d *Definition) encodeFields(e *msgpack.Encoder) {
	fields := d.fields()
	e.EncodeArrayLen(len(fields))
	for _, f := range fields {
		e.EncodeArrayLen(2)
		e.EncodeUint(f.tag)
		e.EncodeBytes(f.value)
	}
}

func (d *Definition) readFields(r *wire.Reader) {
	last := uint64(0)
	for n := r.Array(maxFields); n > 0 && r.Err() == nil; n-- {
		r.Tuple(2)
		f := field{r.Uint(maxTag), append([]byte{}, r.Bytes(maxSetBytes)...)}
		if f.tag <= last {
			r.Fail("tags are not in ascending order")
		}
		last = f.tag
		d.setField(f)
	}
}

// setField ignores a malformed value. DecodeSet then rejects the set, because it encodes to other bytes.
func (d *Definition) setField(f field) {
	switch v := f.value; f.tag {
	case tagAmount:
		d.Amount = string(v)
	case tagInFlight:
		d.InFlight = true
	case tagMaxRate:
		if len(v) == 16 {
			d.MaxRate, _ = makeRate(binary.BigEndian.Uint64(v), binary.BigEndian.Uint64(v[8:]))
		}
	case tagExempt:
		for len(v) > 0 && len(v) >= int(v[0])+2 {
			end := 1 + int(v[0])
			addr, _ := netip.AddrFromSlice(v[1:end])
			d.Exempt, v = append(d.Exempt, netip.PrefixFrom(addr, int(v[end]))), v[end+1:]
		}
	case tagPlanEntry:
		d.PlanEntry = true
	case tagWindowLength:
		d.SetInterval(parseLength(string(v)))
	case tagMonthStarts:
		d.Window = parseStarts(string(v))
	case tagWarnMore:
		d.WarnMore = slices.Clip(v)
	case tagUnknownWords:
		d.UnknownWords = string(v)
	case tagLockout:
		ms, _ := strconv.ParseUint(string(v), 10, 40)
		d.Lockout = time.Duration(ms) * time.Millisecond
	case tagWhen:
		d.When = decodeConditions(v)
	case tagUnless:
		d.Unless = decodeConditions(v)
	case tagStrict:
		d.Strict = true
	default:
		d.unknownFields = append(d.unknownFields, f)
	}
}
