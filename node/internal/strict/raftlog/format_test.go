package raftlog

import (
	"bytes"
	"encoding/hex"
	"testing"

	pb "go.etcd.io/raft/v3/raftpb"
)

var (
	aMember  = Member{ID: 5, Node: "a"}
	aHeader  = header{log: 1, self: aMember, note: []byte("n"), extra: []byte("x"), sealed: true, needs: Snapshot{9, 4}, base: position{6, 2, []Member{aMember}}}
	anUpdate = update{hardState: hardState{3, 5, 6}, entries: []*pb.Entry{{Index: new(uint64(7)), Term: new(uint64(3)), Data: []byte("d")}}}
	aMessage = message{log: 1, from: aMember, leaving: true, raft: &pb.Message{Type: pb.MsgHeartbeat.Enum(), From: new(uint64(5)), Term: new(uint64(3))}}
)

func TestFormatsKeepTheirBytes(t *testing.T) {
	for want, b := range map[string][]byte{
		"01" + "05000161" + "016e" + "0178" + "0100" + "0904" + "0602" + "0105000161": aHeader.appendTo(nil),
		"030506" + "01" + "0703000164":                         anUpdate.appendTo(nil),
		"00000003" + "02ac02":                                  manifest{2, 300}.encode()[4:],
		"0001" + "05000161" + "0100" + "0000" + "080818052003": aMessage.encode(),
		"0601" + "05000161" + "0000" + "0307":                  (&message{kind: kindCopyValid, log: 1, from: aMember, term: 3, index: 7}).encode(),
	} {
		if got := hex.EncodeToString(b); got != want {
			t.Errorf("got %s, want %s", got, want)
		}
	}
}

func FuzzFile(f *testing.F) {
	f.Add(aHeader.appendTo(nil), anUpdate.appendTo(nil), anUpdate.appendTo(nil))
	f.Fuzz(func(t *testing.T, header, first, second []byte) {
		decodeFile(header)
		decodeManifest(header)
		file := []byte(fileMagic)
		for _, body := range [][]byte{header, first, second} {
			file = appendRecord(file, func(b []byte) []byte { return append(b, body...) })
		}
		c, _ := decodeFile(file)
		file = encodeFile(&c)
		again, intact := decodeFile(file)
		if intact != int64(len(file)) || !bytes.Equal(encodeFile(&again), file) {
			t.Errorf("%+v became %+v", c, again)
		}
	})
}

func FuzzMessage(f *testing.F) {
	f.Add(aMessage.encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMessage(b)
		if err != nil {
			return
		}
		again, err := decodeMessage(m.encode())
		if err != nil || !bytes.Equal(again.encode(), m.encode()) {
			t.Errorf("%+v became %+v (%v)", m, again, err)
		}
	})
}
