package ctl

import (
	"bytes"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestMembersNamesWhoMayLackTheNumberOfVoters(t *testing.T) {
	for _, test := range []struct {
		name  string
		ready bool
		other string // the fields of member b
		want  string // in the text
		list  string
	}{
		{"same number", true, `"state":"alive","voter":true,"wanted_voters":1`, "", `[]`},
		{"old number", true, `"state":"alive","voter":true,"wanted_voters":3`, "b (3)", `["b"]`},
		{"about to get a vote", true, `"state":"alive","wanted_voters":3`, "b (3)", `["b"]`},
		{"just restarted", true, `"state":"alive","voter":true`, "b (not set, or not reported yet)", `["b"]`},
		{"unreachable", true, `"state":"unreachable","voter":true,"wanted_voters":1`, "b (unreachable)", `["b"]`},
		{"gone, and without a vote", true, `"state":"unreachable","wanted_voters":3`, "", `[]`},
		{"never votes", true, `"state":"alive","never_votes":true`, "", `[]`},
		{"the queried node is starting", false, `"state":"unreachable"`, "a (not ready, so it may not know all members)", `["a"]`},
	} {
		t.Run(test.name, func(t *testing.T) {
			server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
				fmt.Fprintf(w, `{"node":"a","ready":%v,"wanted_voters":1,"findings":[],"members":[{"node":"a","state":"alive"},{"node":"b",%s}]}`+"\n", test.ready, test.other)
			}))
			defer server.Close()
			members := func(format string) string {
				var out bytes.Buffer
				if code := run(t.Context(), []string{"members", "-o", format, "--addr", server.URL}, &out, &out); code != 0 {
					t.Fatalf("exit code %d: %s", code, &out)
				}
				return out.String()
			}
			_, named, _ := strings.Cut(members("table"), "differs or is unknown on ")
			if named, _, _ = strings.Cut(named, "\n"); named != test.want {
				t.Errorf("the text names %q, want %q", named, test.want)
			}
			var fields map[string]json.RawMessage
			if err := json.Unmarshal([]byte(members("json")), &fields); err != nil || string(fields["voters_differ"]) != test.list {
				t.Errorf("voters_differ is %s, want %s (%v)", fields["voters_differ"], test.list, err)
			}
		})
	}
}
