package httpapi

import (
	_ "embed"
	"encoding/json"
	"net/http"
	"sync"

	"github.com/goccy/go-yaml"
)

//go:embed openapi.yaml
var openAPISource []byte

var openAPIDocument = sync.OnceValues(func() (json.RawMessage, error) {
	var document map[string]any
	if err := yaml.UnmarshalWithOptions(openAPISource, &document, yaml.AllowDuplicateMapKey()); err != nil { // a key may override one from a YAML merge (<<)
		return nil, err
	}
	return json.Marshal(document)
})

// openAPI handles GET /openapi.json.
func (s *API) openAPI(w http.ResponseWriter, _ *http.Request, _ string) (int, error) {
	document, err := openAPIDocument()
	if err != nil {
		return 0, err
	}
	return reply(w, document)
}
