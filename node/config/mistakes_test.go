package config

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
)

func TestOneRunReportsEveryMistake(t *testing.T) {
	const limits, mistakes = 30, 8
	text := "jwt: {verified_by: gateway, audience: $AUDIENCE}\ntrusted_proxies: [0.0.0.0/0]\nlimits:\n"
	for i := range limits {
		text += fmt.Sprintf("- {name: l%d, capacity: 9, window: 1M, key: [{cookie: sid}, {claim: sub}, {header: X-Real-IP}], "+
			"when: {method: PSOT, path: ['/a/:id', {matches: ^a}]}, unless: {header: {A: '*bot*'}}}\n", i)
	}
	_, _, err := Parse("", []byte(text))
	if got := strings.Count(fmt.Sprint(err), "\n") + 1; got != limits*mistakes+2 {
		t.Errorf("%d errors: %.3000v", got, err)
	}
}

// The last snippet of the error means what the rejected text meant, so the limit stays the same.
func TestEveryRejectedPathCanBeWrittenLiterally(t *testing.T) {
	pieces := []string{"/a", "/b", ":id", "/:id", "/{id}", "/<id>", "/[id]", ", /c", " /c", ";/c", "/.*", "(x|y)", "|", "{x,y}", "[0-9]+", ".+", `\d`, "$", "%20"}
	random := rand.New(rand.NewPCG(1, 2))
	rejected := 0
	for range 1000 {
		path := "/p"
		for range 1 + random.IntN(4) {
			path += pieces[random.IntN(len(pieces))]
		}
		_, said := parseCondition("{path: '" + path + "'}")
		if said == "" {
			continue
		}
		rejected++
		snippets := suggestion.FindAllStringSubmatch(said, -1)
		cfg, left := parseCondition("{path: " + snippets[len(snippets)-1][1] + "}")
		if left != "" || !reflect.DeepEqual(cfg.Limits[0].When[0].Paths, []string{api.Unescape(path)}) {
			t.Fatalf("%s\nleads to %+v %s", said, cfg.Limits, left)
		}
	}
	if rejected < 500 {
		t.Errorf("only %d paths were rejected", rejected)
	}
}
