package persist

import (
	"errors"
	"reflect"
	"testing"
	"time"
)

func TestDeprecatedSegmentRoundTrips(t *testing.T) {
	want := &Segment{Name: "07", Part: 2, Cluster: "c", Node: "edge-1", Incarnation: 0xab, Sequence: 3, Time: time.UnixMilli(4),
		Clock: make([]byte, MaxClock), Payload: make([]byte, MaxPayload)}
	stored, err := want.Bytes()
	if err != nil || len(stored) > MaxSegment {
		t.Fatal(len(stored), err)
	}
	got, err := DecodeSegment(stored)
	if err != nil || !got.Time.Equal(want.Time) {
		t.Fatal("the time is lost: ", err)
	}
	got.Time = want.Time
	if !reflect.DeepEqual(got, want) {
		t.Error("the decoded segment differs")
	}
	if _, err := DecodeSegment(stored[1:]); !errors.Is(err, ErrDamaged) || errors.Is(err, ErrNewer) {
		t.Errorf("got %v, want ErrDamaged", err)
	}
}

func TestDeprecatedKeyRoundTrips(t *testing.T) {
	text := SegmentKey("p", &Segment{Name: "07", Part: 2, Node: "edge-1", Incarnation: 0xab})
	if want := "p:07:edge-1:00000000000000ab.2"; text != want {
		t.Errorf("got %s, want %s", text, want)
	}
	if key, err := ParseKey(text); err != nil || key.Incarnation != 0xab || key.String() != text {
		t.Errorf("%s is parsed as %+v, %v", text, key, err)
	}
}
