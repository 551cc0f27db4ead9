package gossip

import (
	"errors"
	"testing"

	"github.com/openclaw/edge/gossip/protocol"
)

func TestDeprecatedNamesAreThoseOfTheProtocol(t *testing.T) {
	if state, phase := (Member{State: MemberState(1)}).State, (View{Phase: Phase(2)}).Phase; state != Left || phase != Synced {
		t.Errorf("got %v and %v, want %v and %v", state, phase, Left, Synced)
	}
	if !errors.Is(ErrLater, protocol.ErrNotYet) {
		t.Error("the protocol does not retry after ErrLater")
	}
}
