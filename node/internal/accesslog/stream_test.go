package accesslog

import (
	"errors"
	"io"
	"slices"
	"testing"
)

// oneWrite is a pipe whose writer has written once. A second read would block.
type oneWrite struct {
	t    *testing.T
	text string
}

func (w *oneWrite) Read(p []byte) (int, error) {
	if w.text == "" {
		w.t.Error("the stream waits for more input")
		return 0, io.EOF
	}
	n := copy(p, w.text)
	w.text = w.text[n:]
	return n, nil
}

func TestAStreamDeliversEachLineAtOnce(t *testing.T) {
	const text = "x\n10.9.0.1 - - " + get + ` "-" "-" "192.0.2.9, 192.0.2.1"` + "\n"
	s, err := NewStream(&oneWrite{t, text}, Config{Status: true, Peer: true, ForwardedFor: true})
	if err != nil {
		t.Fatal(err)
	}
	var skipped *SkippedLine
	if _, err := s.Next(); !errors.As(err, &skipped) || skipped.Number != 1 {
		t.Errorf("got %v, want a skipped line", err)
	}
	e, err := s.Next()
	if err != nil || e.Status != 200 || e.Peer.String() != "10.9.0.1" || !slices.Equal(e.ForwardedFor, []string{"192.0.2.9, 192.0.2.1"}) {
		t.Errorf("got %+v, %v", e, err)
	}
}
