package legacy

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"
)

// These are the encodings of gossip version 3. The constant more is what version 4 appends to the
// file and the status.
const (
	releasedFile   = "0107ac020206ad020301030203c801"
	releasedStatus = "03ad0207ac020206ad020301030203c8010906ad02030115e80704"
	releasedStore  = "07ac02020162027273"
	releasedMark   = "ad0206ad020301020509"
	more           = "05030205090107ac02020001040108"
)

var (
	aTerm   = term{7, 300, 2}
	anEpoch = epoch{term{6, 301, 3}, 1}
	aSaved  = saved{
		term: aTerm, history: history{[]uint64{5, 9}, anEpoch, []uint64{2, 3, 200}, true},
		unmerged: []history{{[]uint64{8}, epoch{term: aTerm}, []uint64{4}, true}}, enrolled: true, stoppedAs: 3,
	}
	aStatus = status{id: 3, writer: 301, saved: aSaved, serial: 9, synced: anEpoch, clock: 1000, floor: 4, serving: true, relays: true, leaving: true}
)

func unhex(text string) []byte {
	b, _ := hex.DecodeString(text)
	return b
}

func TestReleasedBytesAreRead(t *testing.T) {
	file := func(b []byte) (any, error) {
		s, _, err := decodeFile(b)
		return s, err
	}
	store := func(b []byte) (any, error) {
		buckets, reservations, err := decodeStore(b)
		return string(buckets) + " " + string(reservations), err
	}
	early := saved{term: aTerm, history: history{[]uint64{unnamed}, anEpoch, aSaved.voters, true}, established: true, enrolled: true}
	for _, c := range []struct {
		golden string
		want   any
		decode func([]byte) (any, error)
	}{
		{releasedFile, early, file},
		{releasedFile + more, aSaved, file},
		{releasedStatus + more, aStatus, func(b []byte) (any, error) { return decodeStatus(b) }},
		{releasedMark, mark{301, anEpoch, []uint64{5, 9}}, func(b []byte) (any, error) { return decodeMark(b) }},
		{releasedStore, "b rs", store},
	} {
		b := unhex(c.golden)
		if got, err := c.decode(b); err != nil || !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s decodes to %+v, %v", c.golden, got, err)
		}
		for size := range b {
			if _, err := c.decode(b[:size]); err == nil && c.golden[2*size:] != more {
				t.Errorf("%s is accepted when truncated to %d bytes", c.golden, size)
			}
		}
	}
}

func TestReleasedBytesAreWritten(t *testing.T) {
	for want, got := range map[string][]byte{
		releasedFile + more:            encodeFile(&aSaved, false),
		releasedFile + more + "6c6f67": encodeFile(&aSaved, true),
		releasedStatus + more:          aStatus.encode(),
	} {
		if !bytes.Equal(got, unhex(want)) {
			t.Errorf("got %x, want %s", got, want)
		}
	}
}

// Any input that decodes must survive another round of encoding, and no history that a node learns
// may make its file unreadable.
func FuzzDecode(f *testing.F) {
	for _, seed := range []string{releasedFile, releasedFile + more, releasedStatus + more, releasedMark, releasedStore} {
		f.Add(unhex(seed))
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		decodeMark(b)
		decodeStore(b)
		decodeFile(b)
		first, err := decodeStatus(b)
		if err != nil {
			return
		}
		if second, err := decodeStatus(first.encode()); err != nil || !reflect.DeepEqual(first, second) {
			t.Errorf("%+v became %+v, %v", first, second, err)
		}
		s := aSaved
		for _, h := range first.histories() {
			s.learn(h)
		}
		if _, _, err := decodeFile(encodeFile(&s, true)); err != nil {
			t.Errorf("%+v: %v", s, err)
		}
	})
}
