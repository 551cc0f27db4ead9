package keyprobe

import (
	"bytes"
	"io"
	"testing"

	"github.com/hashicorp/memberlist"
)

func TestAMemberAcceptsOnlyKeysThatWorkBothWays(t *testing.T) {
	for _, encrypts := range []bool{true, false} {
		probeMember(t, encrypts)
	}
}

func probeMember(t *testing.T, encrypts bool) {
	old, next, other := bytes.Repeat([]byte{1}, 32), bytes.Repeat([]byte{2}, 32), bytes.Repeat([]byte{3}, 16)
	c := memberlist.DefaultLocalConfig()
	c.BindAddr, c.BindPort, c.Label, c.LogOutput, c.EnableCompression = "127.0.0.1", 0, "prod", io.Discard, false
	c.Keyring, _ = memberlist.NewKeyring([][]byte{next}, old)
	c.GossipVerifyIncoming, c.GossipVerifyOutgoing = encrypts, encrypts
	member, err := memberlist.Create(c)
	if err != nil {
		t.Fatal(err)
	}
	address := member.LocalNode().Address()
	for name, c := range map[string]struct {
		cluster string
		keys    [][]byte
		want    Result
	}{
		"the step before":     {"prod", [][]byte{old}, Accepts},
		"the step after":      {"prod", [][]byte{next, old}, Accepts},
		"two steps after":     {"prod", [][]byte{next}, map[bool]Result{true: Rejects, false: Accepts}[encrypts]},
		"a key that it lacks": {"prod", [][]byte{other, old}, Rejects},
		"another cluster":     {"test", [][]byte{old}, Rejects},
	} {
		if got := Ask(t.Context(), address, c.cluster, c.keys); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
	if member.NumMembers() != 1 {
		t.Error("the probe has joined")
	}
	if err := member.Shutdown(); err != nil {
		t.Fatal(err)
	}
	if got := Ask(t.Context(), address, "prod", [][]byte{old}); got != Silent {
		t.Errorf("a stopped member %s", got)
	}
}
