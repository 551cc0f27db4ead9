package param

import (
	"encoding/json"
	"os"
	"strings"
	"testing"
)

// The JavaScript and Python clients are tested with the same file.
func TestRawPairs(t *testing.T) {
	file, err := os.ReadFile("../../../client/testdata/parameters.json")
	if err != nil {
		t.Fatal(err)
	}
	var cases []struct{ Attribute, Text, Raw string }
	if err := json.Unmarshal(file, &cases); err != nil {
		t.Fatal(err)
	}
	for _, c := range cases {
		kind, name, _ := strings.Cut(c.Attribute, ".")
		raw, unusual := RawQuery(c.Text, name)
		if kind == "cookie" {
			raw, unusual = RawCookies([]string{c.Text}, name)
		}
		if unusual != (c.Raw != "") || unusual && raw != c.Raw {
			t.Errorf("%s in %.60q: %.60q, unusual %v; want %.60q", c.Attribute, c.Text, raw, unusual, c.Raw)
		}
	}
}
