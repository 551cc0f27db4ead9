package group

import (
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/openclaw/edge/node/internal/strict/founding"
)

func exampleStatus() *status {
	voters := []founding.Voter{{Name: "a", ID: 1}}
	l := founding.Log{Ballot: founding.Ballot{Number: 2, Writer: 3}, Origins: []uint64{4}, Voters: voters, Base: 5, Used: true}
	return &status{
		Status: founding.Status{
			Saved: founding.Saved{Self: voters[0], Log: l, Seals: []founding.Log{l}, Met: []founding.Log{l}, Left: true},
			Last:  founding.Position{Term: 6, Index: 7}, Configs: [][]founding.Voter{voters}, Term: 8, Led: true, Failing: true,
		},
		route: Route{Way: Direct, Term: Term{Log: 9, Number: 10}, Leader: 11},
	}
}

func TestFormatsDoNotChange(t *testing.T) {
	const (
		log   = "0203" + "0104" + "01016101" + "0501"
		saved = "016101" + log + "01" + log + "01" + log + "02"
		want  = "0102030801" + "32" + "24" + saved + "0607" + "0101016101" + "0821" + "03090a0b"
	)
	m := message{from: 1, serial: 2, knows: 3, clock: 4, watches: true, status: exampleStatus().encode()}
	if got := hex.EncodeToString(m.encode()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got, err := decodeStatus(m.status); err != nil || !reflect.DeepEqual(got, exampleStatus()) {
		t.Errorf("decoded %+v (%v)", got, err)
	}
	for size := range m.status {
		if _, err := decodeStatus(m.status[:size]); err == nil {
			t.Errorf("the first %d bytes were accepted", size)
		}
	}
}

func TestAwaitedVotersFollowTheFieldsOfEarlierReleases(t *testing.T) {
	s := exampleStatus()
	want := hex.EncodeToString(s.encode()) + "00" + "010161"
	s.Awaited = []string{"a"}
	if got := hex.EncodeToString(s.encode()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got, err := decodeStatus(s.encode()); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("decoded %+v (%v)", got, err)
	}
}

func TestFormerVotersFollowTheAwaitedOnes(t *testing.T) {
	s := exampleStatus()
	want := hex.EncodeToString(s.encode()) + "0000" + "010161"
	s.Former = []string{"a"}
	if got := hex.EncodeToString(s.encode()); got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
	if got, err := decodeStatus(s.encode()); err != nil || !reflect.DeepEqual(got, s) {
		t.Errorf("decoded %+v (%v)", got, err)
	}
}

func TestTheRetiredWayIsNoRoute(t *testing.T) {
	s := exampleStatus()
	s.route.Way = 5
	if got, err := decodeStatus(s.encode()); err != nil || got.route != (Route{Way: Wait}) {
		t.Errorf("decoded %+v (%v)", got, err)
	}
}

func FuzzDecodeMessage(f *testing.F) {
	f.Add((&message{from: 1, status: exampleStatus().encode()}).encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMessage(b)
		if err != nil {
			return
		}
		s, err := decodeStatus(m.status)
		if err != nil {
			return
		}
		if again, err := decodeStatus(s.encode()); err != nil || !reflect.DeepEqual(s, again) {
			t.Errorf("%+v became %+v (%v)", s, again, err)
		}
		self := founding.Member{Name: "a", Votes: true, Status: &exampleStatus().Status}
		v := founding.View{Self: self, Members: []founding.Member{self, {Name: "b", Votes: true, Status: &s.Status}}, Eligible: true}
		self.Status.Meet(&s.Status)
		v.Next()
		v.Obstacles()
	})
}
