package findings

import (
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

func TestOnlyRevisionsOfOneDirectoryDiffer(t *testing.T) {
	for revisions, want := range map[string]string{
		"d/2/x d/2/x d/2/x":  "",
		"d/2/x none d/2/x":   "",
		"none none none":     "",
		"d/2/x e/1/y d/2/x":  "",
		"d/2/x !d/1/y d/2/x": "", // unreachable
		"d/9/x d/10/y none":  "a",
		"d/2/x d/2/y d/1/z":  "b c",
	} {
		d := &diagnosis{State: new(State)}
		for i, text := range strings.Fields(revisions) {
			m := Member{Member: api.Member{Node: string(rune('a' + i)), State: "alive"}, Revision: ParseRevision(strings.TrimPrefix(text, "!"))}
			if text[0] == '!' {
				m.State = "unreachable"
			}
			d.Members = append(d.Members, m)
		}
		d.checkRevisions()
		got := ""
		for _, f := range d.found {
			got += strings.Join(f.nodes, " ") + f.alert
		}
		if got != want {
			t.Errorf("%s: %q are behind, want %q", revisions, got, want)
		}
	}
}
