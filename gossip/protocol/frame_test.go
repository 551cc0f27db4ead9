package protocol

import (
	"bytes"
	"encoding/binary"
	"flag"
	"os"
	"path/filepath"
	"testing"

	"github.com/openclaw/edge/crdt/wire/varint"
)

var update = flag.Bool("update", false, "rewrite the golden files")

// sample is a frame with the sections up to kindAuditReply.
func sample() *frame {
	return &frame{
		head: head{flags: flagStream, cluster: hashName("openclaw"), node: "edge-1", writer: 0x1122334455667788,
			counter: 3, to: 0x99, seq: 1000, wall: 1_700_000_000_000_000,
			acks:     acks{delay: 1000, newest: 77, floor: 3, missing: []uint64{5, 70, 77}},
			founders: 5, rosterHash: 0xfeedfacecafebeef, hears: bitset{3}, header: []byte("header")},
		roster: []Entry{
			{Node: "edge-1", Region: "eu-west", Addr: "10.0.0.1:7946", Writer: 0x1122334455667788, Counter: 3},
			{Node: "edge-2", Region: "us-east", Addr: "[fd00::2]:7946", Writer: 0x99, Counter: 2, State: Left},
		},
		syncRequest: 9, syncDone: 7, items: [][]byte{[]byte("items"), []byte("more")},
		auditSums:  &auditMessage{id: 8, point: []byte("now"), sums: []uint64{1, 2, 3}},
		auditReply: []byte("yours"),
	}
}

// encode writes all that f holds.
func encode(f *frame) []byte {
	b := appendHead(nil, &f.head)
	if f.roster != nil {
		b = appendSection(b, kindRoster, appendEntries(nil, f.roster))
	}
	if f.syncRequest != 0 {
		b = appendSection(b, kindSyncRequest, binary.BigEndian.AppendUint64(nil, f.syncRequest))
	}
	if f.syncDone != 0 {
		b = appendSection(b, kindSyncDone, binary.BigEndian.AppendUint64(nil, f.syncDone))
	}
	for _, payload := range f.items {
		b = appendSection(b, kindItems, payload)
	}
	if f.auditSums != nil {
		b = appendSection(b, kindAuditSums, f.auditSums.encodeSums())
	}
	if f.auditReply != nil {
		b = appendSection(b, kindAuditReply, f.auditReply)
	}
	if f.report != nil {
		b = appendSection(b, kindReport, f.report.encode())
	}
	if f.auditDigests != nil {
		b = appendSection(b, kindAuditDigests, f.auditDigests.encodeDigests())
	}
	if f.auditWanted != nil {
		b = appendSection(b, kindAuditWanted, f.auditWanted.encodeDigests())
	}
	if f.stores != nil {
		b = appendSection(b, kindStores, f.stores.encode())
	}
	if f.isHandover {
		b = appendSection(b, kindHandover, nil)
	}
	return appendChecksum(b)
}

func TestFrameGolden(t *testing.T) {
	file := filepath.Join("testdata", "frame.golden")
	got := encode(sample())
	if *update {
		if err := os.WriteFile(file, got, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	golden, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	if !bytes.Equal(got, golden) {
		t.Errorf("the wire format has changed: a new frameFormat, then -update\ngot  %x\nwant %x", got, golden)
	}
	f, err := decodeFrame(golden)
	if err != nil {
		t.Fatal(err)
	}
	if again := encode(f); !bytes.Equal(again, golden) {
		t.Errorf("decoded and encoded again:\ngot  %x\nwant %x", again, golden)
	}
}

func TestEveryDamagedFrameIsRefused(t *testing.T) {
	good := encode(sample())
	for i := range good {
		if _, err := decodeFrame(good[:i]); err == nil {
			t.Errorf("taken: the first %d bytes", i)
		}
		bad := bytes.Clone(good)
		bad[i] ^= 0x40
		if _, err := decodeFrame(bad); err == nil {
			t.Errorf("taken: byte %d flipped", i)
		}
	}
}

func TestLongVarintsAreRefused(t *testing.T) {
	for _, b := range [][]byte{{0x80, 0}, {0x81, 0}, {0xff, 0x80, 0}} {
		if r := (reader{varint.NewReader(b)}); r.Uint() != 0 || !r.Failed() {
			t.Errorf("taken: %x", b)
		}
	}
}

// No input crashes the decoder, and it accepts only what an encoder writes. The test appends a
// valid checksum to the fuzzer's input, which would otherwise always fail the checksum test.
func FuzzDecodeFrame(f *testing.F) {
	whole := encode(sample())
	f.Add(whole[:len(whole)-crcSize])
	bare := encode(&frame{head: sample().head})
	f.Add(bare[:len(bare)-crcSize])
	reporting := encode(&frame{head: sample().head, report: &report{holdsOwn, 1, 2, 3, 300}})
	f.Add(reporting[:len(reporting)-crcSize])
	auditing := encode(&frame{head: sample().head, auditDigests: sampleDigests(), auditWanted: sampleDigests()})
	f.Add(auditing[:len(auditing)-crcSize])
	f.Fuzz(func(t *testing.T, b []byte) {
		_, _ = decodeFrame(b)
		sealed := appendChecksum(bytes.Clone(b))
		got, err := decodeFrame(sealed)
		if err != nil || hasAuditDiff(b) {
			return
		}
		again := encode(got)
		rest, ok := bytes.CutPrefix(b, again[:len(again)-crcSize])
		if !ok || len(rest) > 0 && kind(rest[0]) <= kindAuditWanted { // sections of a later version are skipped
			t.Errorf("took  %x\nwrote %x", sealed, again)
		}
	})
}

// hasAuditDiff reports whether a valid frame without its checksum has that section.
func hasAuditDiff(b []byte) bool {
	r := reader{varint.NewReader(b)}
	r.head(new(head))
	for r.Len() > 0 {
		if kind(r.fixed(1)) == kindAuditDiff {
			return true
		}
		r.bytes(MaxFrame)
	}
	return false
}

// The previous release can send an audit diff, and a later one may add sections.
func TestUnknownSectionsAreSkipped(t *testing.T) {
	h := head{cluster: 1, node: "a", writer: 1}
	b := appendSection(appendHead(nil, &h), kindItems, []byte("items"))
	b = appendSection(b, kindAuditDiff, []byte("ranges"))
	b = appendSection(b, kindAuditReply, []byte("yours"))
	b = appendSection(b, kindHandover+1, []byte("something new"))
	f, err := decodeFrame(appendChecksum(b))
	if err != nil || len(f.items) != 1 || string(f.auditReply) != "yours" {
		t.Errorf("%+v, %v", f, err)
	}
}
