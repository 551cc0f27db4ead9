package crdt

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/openclaw/edge/crdt/wire"
)

// A set is encoded as nested msgpack arrays:
//
//	set:        [format, number, [definition…]]   number: see Edition
//	definition: [name, capacity, rate, window, zone, policy, ttl, max_buckets, backup, key, [group…], shadow: 0 or 1, warn_at, settings]
//	backup:     nil or [capacity, rate]           rate: [num, den] in lowest terms, or [0, 0]
//	settings:   a string in the text format (settext.go), an array in the tagged format (settags.go)
//
// A set has one encoding: the text format if that can hold it, and otherwise the tagged format. So
// all nodes agree on its hash, and a stored set keeps it.
//
// DecodeSet does not use msgpack.Unmarshal. That allocates a slice as long as an array's head says, which could be hundreds of gigabytes.
const (
	setFormat       = 3
	taggedSetFormat = 4
	maxNumber       = 1<<56 - 1
)

func (s *Set) encode() []byte {
	var buf bytes.Buffer
	e := msgpack.NewEncoder(&buf)
	e.EncodeArrayLen(3)
	if s.tagged {
		e.EncodeUint(taggedSetFormat)
	} else {
		e.EncodeUint(setFormat)
	}
	e.EncodeUint(s.Edition.Number)
	e.EncodeArrayLen(len(s.Limits))
	for i := range s.Limits {
		s.Limits[i].encode(e, s.tagged)
	}
	return buf.Bytes()
}

func (d *Definition) encode(e *msgpack.Encoder, tagged bool) {
	e.EncodeArrayLen(14)
	e.EncodeString(d.Name)
	e.EncodeInt(int64(d.Capacity))
	d.Rate.encode(e)
	e.EncodeUint(uint64(d.Window.fixed()))
	e.EncodeString(d.Zone)
	e.EncodeUint(uint64(d.Policy))
	e.EncodeInt(int64(d.TTL))
	e.EncodeUint(uint64(d.MaxBuckets))
	if d.Backup == nil {
		e.EncodeNil()
	} else {
		e.EncodeArrayLen(2)
		e.EncodeInt(int64(d.Backup.Capacity))
		d.Backup.Rate.encode(e)
	}
	e.EncodeString(d.Key)
	e.EncodeArrayLen(len(d.Groups))
	for _, group := range d.Groups {
		e.EncodeString(group)
	}
	e.EncodeUint(wire.Bit(d.Shadow))
	e.EncodeUint(uint64(d.WarnAt))
	if tagged {
		d.encodeFields(e)
	} else {
		e.EncodeString(d.text())
	}
}

func (r Rate) encode(e *msgpack.Encoder) {
	e.EncodeArrayLen(2)
	e.EncodeUint(r.num)
	e.EncodeUint(r.den)
}

// Same tells whether two limits have the same definition.
func (d *Definition) Same(o *Definition) bool {
	encoded := func(d *Definition) []byte {
		var buf bytes.Buffer
		d.encode(msgpack.NewEncoder(&buf), true)
		return buf.Bytes()
	}
	return bytes.Equal(encoded(d), encoded(o))
}

// DecodeSet reads what Bytes has returned, and refuses everything else.
func DecodeSet(b []byte) (*Set, error) {
	r := wire.NewReader(b)
	r.Tuple(3)
	ahead := r
	tagged := ahead.Uint(1<<64-1) == taggedSetFormat
	if tagged {
		r = ahead
	} else {
		r.Format(setFormat)
	}
	number := r.Uint(maxNumber)
	var defs []Definition
	for n := r.Array(MaxLimits); n > 0 && r.Err() == nil; n-- {
		defs = append(defs, readDefinition(&r, tagged))
	}
	if r.Err() != nil {
		return nil, fmt.Errorf("crdt: set: %w", r.Err())
	}
	s, err := NewSet(number>>48, number&MaxVersion, defs)
	if err == nil && !bytes.Equal(s.wire, b) {
		err = errors.New("not in canonical form")
	}
	if err != nil {
		return nil, fmt.Errorf("crdt: set: %w", err)
	}
	return s, nil
}

func readDefinition(r *wire.Reader, tagged bool) Definition {
	r.Tuple(14)
	d := Definition{
		Name:       string(r.String(1, MaxName)),
		Capacity:   Milli(r.Uint(uint64(Unlimited))),
		Rate:       readRate(r),
		Window:     Window(r.Uint(windows)),
		Zone:       string(r.String(0, MaxName)),
		Policy:     Policy(r.Uint(Policies)),
		TTL:        time.Duration(r.Uint(uint64(maxTTL))),
		MaxBuckets: uint32(r.Uint(1<<32 - 1)),
	}
	if !r.Null() {
		r.Tuple(2)
		d.Backup = &Backup{Milli(r.Uint(uint64(MaxCapacity))), readRate(r)}
	}
	d.Key = string(r.String(0, maxKeySpec))
	for n := r.Array(MaxLimits); n > 0 && r.Err() == nil; n-- {
		d.Groups = append(d.Groups, string(r.String(1, MaxName)))
	}
	d.Shadow, d.WarnAt = r.Uint(1) == 1, uint8(r.Uint(100))
	if tagged {
		d.readFields(r)
	} else {
		d.setText(string(r.String(0, maxWords)))
	}
	return d
}

func readRate(r *wire.Reader) Rate {
	r.Tuple(2)
	num, den := r.Uint(1<<64-1), r.Uint(1<<64-1)
	if r.Err() != nil || num|den == 0 {
		return Rate{}
	}
	rate, err := makeRate(num, den)
	if err != nil {
		r.Fail(err.Error())
	}
	return rate
}
