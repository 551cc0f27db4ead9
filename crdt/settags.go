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

// setting describes how one field of a Definition is encoded for replication, and whether it rules
// out the fast path for takes.
//
// A new setting must set field, an unused tag, encode, decode and since. The zero values of the
// other fields are safe: a limit that uses the setting never takes the fast path, and does not pass
// the setting on to its plan entries.
type setting struct {
	field string // the name of the field in Definition

	tag    uint64                        // 0 if the field has a fixed position in the text and tagged formats; see Definition.encode
	encode func(*Definition) []byte      // returns nil if the setting is not used
	decode func(d *Definition, v []byte) // may ignore a malformed value: DecodeSet then rejects the set, because it encodes to other bytes
	since  int                           // the first gossip version that enforces the tag; 0 if every node that can join the cluster does

	inText    bool                   // the frozen text format has a word for it, see settext.go
	notInText func(*Definition) bool // reports a value that the text format does not allow; may be nil
	fastPath  bool                   // the fast path may ignore the setting, see NeedsFullDecision; implied if tag is 0
}

// settings has a row for every replicated field of Definition. Tags are a stored format, and are
// never reused.
var settings = []setting{
	{field: "Name"},
	{field: "Capacity", notInText: func(d *Definition) bool { return d.Capacity == 0 || d.Capacity == Unlimited }},
	{field: "Rate", notInText: func(d *Definition) bool { return !d.Rate.isDecimal() }},
	{field: "Window", notInText: func(d *Definition) bool { return d.Window == Custom }}, // also tags 6 and 7
	{field: "Zone"},
	{field: "Policy"},
	{field: "TTL"},
	{field: "MaxBuckets"},
	{field: "Backup", notInText: func(d *Definition) bool { return d.Backup != nil && !d.Backup.Rate.isDecimal() }},
	{field: "Key", notInText: func(d *Definition) bool { return d.HasExtendedKey() || d.hasHostKey() || d.hasIdentityKey() }},
	{field: "Groups"},
	{field: "Shadow"},
	{field: "WarnAt"},

	{field: "Amount", tag: 1, inText: true,
		encode: func(d *Definition) []byte { return valueIf(d.Amount != "", d.Amount) },
		decode: func(d *Definition, v []byte) { d.Amount = string(v) }},
	{field: "InFlight", tag: 2, inText: true,
		encode: func(d *Definition) []byte { return valueIf(d.InFlight, "") },
		decode: func(d *Definition, _ []byte) { d.InFlight = true }},
	{field: "MaxRate", tag: 3, inText: true, notInText: func(d *Definition) bool { return !d.MaxRate.isDecimal() },
		encode: func(d *Definition) []byte { return encodeMaxRate(d.MaxRate) },
		decode: func(d *Definition, v []byte) { d.MaxRate = decodeMaxRate(v) }},
	{field: "Exempt", tag: 4, inText: true,
		encode: func(d *Definition) []byte { return encodeNetworks(d.Exempt) },
		decode: func(d *Definition, v []byte) { d.Exempt = decodeNetworks(v) }},
	{field: "PlanEntry", tag: 5, inText: true, fastPath: true,
		encode: func(d *Definition) []byte { return valueIf(d.PlanEntry, "") },
		decode: func(d *Definition, _ []byte) { d.PlanEntry = true }},
	{field: "Window", tag: 6, inText: true, fastPath: true, // its length, as in a config file: 5h, 14d
		encode: func(d *Definition) []byte { return valueIf(d.Interval().Length() > 0, d.Interval().String()) },
		decode: func(d *Definition, v []byte) { d.SetInterval(parseLength(string(v))) }},
	{field: "Window", tag: 7, inText: true, fastPath: true, // the day on which a month starts, in decimal digits
		encode: func(d *Definition) []byte { return valueIf(d.Window.Starts() > 0, strconv.Itoa(d.Window.Starts())) },
		decode: func(d *Definition, v []byte) { d.Window = parseStarts(string(v)) }},
	{field: "WarnMore", tag: 8, inText: true, fastPath: true, // 1 byte for each percentage
		encode: func(d *Definition) []byte { return valueIf(len(d.WarnMore) > 0, string(d.WarnMore)) },
		decode: func(d *Definition, v []byte) { d.WarnMore = slices.Clip(v) }},
	{field: "UnknownWords", tag: 9, inText: true,
		encode: func(d *Definition) []byte { return valueIf(d.UnknownWords != "", d.UnknownWords) },
		decode: func(d *Definition, v []byte) { d.UnknownWords = string(v) }},
	{field: "Lockout", tag: 10, // milliseconds, in decimal digits
		encode: func(d *Definition) []byte {
			return valueIf(d.Lockout > 0, strconv.FormatInt(d.Lockout.Milliseconds(), 10))
		},
		decode: func(d *Definition, v []byte) {
			ms, _ := strconv.ParseUint(string(v), 10, 40)
			d.Lockout = time.Duration(ms) * time.Millisecond
		}},
	{field: "When", tag: 11, fastPath: true, // conditions are evaluated before a take
		encode: func(d *Definition) []byte { return basicConditions.encode(d.When) },
		decode: func(d *Definition, v []byte) { d.When = basicConditions.decode(v) }},
	{field: "Unless", tag: 12, fastPath: true,
		encode: func(d *Definition) []byte { return basicConditions.encode(d.Unless) },
		decode: func(d *Definition, v []byte) { d.Unless = basicConditions.decode(v) }},
	{field: "When", tag: 13, fastPath: true, // instead of tag 11
		encode: func(d *Definition) []byte { return extendedConditions.encode(d.When) },
		decode: func(d *Definition, v []byte) { d.When = extendedConditions.decode(v) }},
	{field: "Unless", tag: 14, fastPath: true, // instead of tag 12
		encode: func(d *Definition) []byte { return extendedConditions.encode(d.Unless) },
		decode: func(d *Definition, v []byte) { d.Unless = extendedConditions.decode(v) }},
	{field: "LockoutMore", tag: 15,
		encode: func(d *Definition) []byte { return encodeDurations(d.LockoutMore) },
		decode: func(d *Definition, v []byte) { d.LockoutMore = decodeDurations(v) }},
	{field: "Then", tag: 16,
		encode: func(d *Definition) []byte { return valueIf(d.Then != "", d.Then) },
		decode: func(d *Definition, v []byte) { d.Then = string(v) }},
	{field: "WarnBelow", tag: 17, fastPath: true, // in decimal digits
		encode: func(d *Definition) []byte { return valueIf(d.WarnBelow > 0, strconv.FormatInt(d.WarnBelow, 10)) },
		decode: func(d *Definition, v []byte) { d.WarnBelow, _ = strconv.ParseInt(string(v), 10, 64) }},
	{field: "When", tag: 18, fastPath: true, // instead of tags 11 and 13
		encode: func(d *Definition) []byte { return identityConditions.encode(d.When) },
		decode: func(d *Definition, v []byte) { d.When = identityConditions.decode(v) }},
	{field: "Unless", tag: 19, fastPath: true, // instead of tags 12 and 14
		encode: func(d *Definition) []byte { return identityConditions.encode(d.Unless) },
		decode: func(d *Definition, v []byte) { d.Unless = identityConditions.decode(v) }},
	{field: "Strict", tag: 20,
		encode: func(d *Definition) []byte { return valueIf(d.Strict, "") },
		decode: func(d *Definition, _ []byte) { d.Strict = true }},
	{field: "Sliding", tag: 21, fastPath: true, // seconds, in decimal digits
		encode: func(d *Definition) []byte {
			return valueIf(d.Sliding > 0, strconv.FormatInt(int64(d.Sliding/time.Second), 10))
		},
		decode: func(d *Definition, v []byte) {
			seconds, _ := strconv.ParseUint(string(v), 10, 32)
			d.Sliding = time.Duration(seconds) * time.Second
		}},
	{field: "CountWhen", tag: 22,
		encode: func(d *Definition) []byte { return d.CountWhen.encode() },
		decode: func(d *Definition, v []byte) { d.CountWhen = decodeCountWhen(v) }},
}

// uses reports whether s is a tagged setting that is set in the definition.
func (d *Definition) uses(s *setting) bool { return s.tag != 0 && s.encode(d) != nil }

// needsTags reports whether the definition has a setting or a value that the text format does not
// allow, regardless of the length of its text.
func (d *Definition) needsTags() bool {
	return len(d.unknownFields) > 0 ||
		slices.ContainsFunc(settings, func(s setting) bool { return !s.inText && d.uses(&s) || s.notInText != nil && s.notInText(d) })
}

// needsVersion returns the lowest gossip version whose nodes enforce the definition, or 0 if all do.
func (d *Definition) needsVersion() (version int) {
	for i := range settings {
		if s := &settings[i]; s.since > version && d.uses(s) {
			version = s.since
		}
	}
	return version
}

// NeedsFullDecision reports whether a take depends on more than its bucket and the customer's
// account, so that it cannot use the fast path.
func (d *Definition) NeedsFullDecision() bool {
	return len(d.unknownFields) > 0 || slices.ContainsFunc(settings, func(s setting) bool { return !s.fastPath && d.uses(&s) })
}

// In the tagged format, a definition ends with an array of fields. They are sorted by tag, and
// absent if the setting is not used:
//
//	field: [tag, value: bin]
//
// A later version adds a setting, or a value that a known tag cannot hold, under a new tag. This
// version passes such a field on, and does not enforce the limit: see Settings.Unknown.
type field struct {
	tag   uint64
	value []byte
}

const (
	maxTag    = 1<<16 - 1
	maxFields = 256
)

func (d *Definition) encodeFields(e *msgpack.Encoder) {
	fields := slices.Clone(d.unknownFields)
	for _, s := range settings {
		if s.tag == 0 {
			continue
		}
		if value := s.encode(d); value != nil {
			fields = append(fields, field{s.tag, value})
		}
	}
	slices.SortFunc(fields, func(a, b field) int { return cmp.Compare(a.tag, b.tag) })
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
			return
		}
		last = f.tag
		if i := slices.IndexFunc(settings, func(s setting) bool { return s.tag == f.tag }); i >= 0 {
			settings[i].decode(d, f.value)
		} else {
			d.unknownFields = append(d.unknownFields, f)
		}
	}
}

// valueIf returns text as the value of a field if the setting is used, and otherwise nil.
func valueIf(used bool, text string) []byte {
	if !used {
		return nil
	}
	return append([]byte{}, text...)
}

// encodeMaxRate returns the numerator and the denominator, 8 bytes each, big-endian.
func encodeMaxRate(r Rate) []byte {
	if r == (Rate{}) {
		return nil
	}
	return binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint64(nil, r.num), r.den)
}

func decodeMaxRate(v []byte) (r Rate) {
	if len(v) == 16 {
		r, _ = makeRate(binary.BigEndian.Uint64(v), binary.BigEndian.Uint64(v[8:]))
	}
	return r
}

// encodeNetworks returns, for each network, 1 byte with the length of the address (4 or 16), the
// address, and 1 byte with the prefix length.
func encodeNetworks(nets []netip.Prefix) (v []byte) {
	for _, net := range nets {
		addr := net.Addr().AsSlice()
		v = append(append(append(v, byte(len(addr))), addr...), byte(net.Bits()))
	}
	return v
}

func decodeNetworks(v []byte) (nets []netip.Prefix) {
	for len(v) > 0 && len(v) >= int(v[0])+2 {
		end := 1 + int(v[0])
		addr, _ := netip.AddrFromSlice(v[1:end])
		nets = append(nets, netip.PrefixFrom(addr, int(v[end])))
		v = v[end+1:]
	}
	return nets
}
