package memory

import "testing"

func TestConnectionsBorrowOnlyUnusedRoom(t *testing.T) {
	const waitingCallers = 150e6 // the manual's size for 4,096 of them, of which connections may wait in three quarters
	sized := NewBudget(2*waitingCallers+60e6, nil)
	if got := sized.ConnectionBytes(); got/4*3 < waitingCallers {
		t.Errorf("a node that is sized for waiting callers has %d bytes for connections", got)
	}
	sized.usage.Store(&Usage{Load: knownEnd})
	if got := sized.ConnectionBytes(); got != leastConnectionBytes {
		t.Errorf("a node whose reserve is used up has %d bytes for connections", got)
	}
	if got := new(Budget).ConnectionBytes(); got != unlimited {
		t.Errorf("a node without a limit has %d bytes for connections", got)
	}
}
