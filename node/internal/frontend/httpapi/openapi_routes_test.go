package httpapi

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/edge/node/internal/frontend/access"
)

// The OpenAPI document has exactly the routes of the server, each with the tokens that it accepts.
func TestOpenAPIListsEveryRoute(t *testing.T) {
	text, err := openAPIDocument()
	if err != nil {
		t.Fatal(err)
	}
	var document struct {
		Paths map[string]map[string]json.RawMessage
	}
	if err := json.Unmarshal(text, &document); err != nil {
		t.Fatal(err)
	}
	documented := map[string]string{}
	for path, operations := range document.Paths {
		delete(operations, "parameters")
		for method, text := range operations {
			var operation struct{ Security []map[string]any }
			if err := json.Unmarshal(text, &operation); err != nil {
				t.Fatal(err)
			}
			var weakest []string
			if len(operation.Security) > 0 {
				weakest = append(slices.Collect(maps.Keys(operation.Security[0])), "optional")
			}
			documented[strings.ToUpper(method)+" "+path] = append(weakest, "none")[0]
		}
	}
	tokens := map[access.Who]string{access.Always: "none", access.Open: "optional", access.Reads: "readToken", access.Authorized: "apiToken", access.Operator: "operatorToken"}
	for _, r := range New(Config{Metrics: prometheus.NewRegistry()}).routes {
		for name, m := range r.methods {
			for _, pattern := range slices.Compact([]string{r.pattern, strings.TrimSuffix(r.pattern, "/{key}")}) {
				route := fmt.Sprint(name, " ", pattern)
				if name != "HEAD" && documented[route] != tokens[m.who] {
					t.Errorf("%s: openapi.yaml has the token %q, want %q", route, documented[route], tokens[m.who])
				}
				delete(documented, route)
			}
		}
	}
	for route := range documented {
		t.Errorf("%s is documented and not served", route)
	}
}
