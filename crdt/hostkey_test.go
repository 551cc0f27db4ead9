package crdt

import "testing"

func TestAHostKeyNeedsALaterVersion(t *testing.T) {
	for key, want := range map[string]int{"host": 4, "tenant:host+ip": 4, "host:header=X-Host": 0, "ip": 0} {
		if got := (&Definition{Name: "a", Capacity: Token, Key: key}).NeedsVersion(); got != want {
			t.Errorf("%s needs version %d, want %d", key, got, want)
		}
	}
}
