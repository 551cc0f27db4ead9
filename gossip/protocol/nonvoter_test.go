package protocol

import (
	"testing"
	"time"
)

// The writer ID is part of the wire format. It alone lets a node recognize a non-voter that it has
// never contacted.
func TestARosterEntryTellsOfANonVoter(t *testing.T) {
	writer := NonVoterWriter("app", 7)
	if writer != 0xe0957cd3_00000007 {
		t.Errorf("the writer is %x", writer)
	}
	n := New(Config{Node: "a", Writer: 1, AuditEvery: time.Minute, Announced: announcing(0)}, time.Unix(1, 0), []Entry{
		{Node: "app", Addr: "10.0.0.1:1", Writer: writer, Counter: 1},
		{Node: "other", Addr: "10.0.0.2:1", Writer: writer, Counter: 2},
	})
	if m := n.View().Members; !m[0].NonVoter || m[1].NonVoter {
		t.Errorf("%+v", m)
	}
}
