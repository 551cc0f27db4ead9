package limits

import (
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/tests/harness"
	"github.com/openclaw/edge/node/middleware"
	"github.com/openclaw/edge/testnet/memnet"
)

func TestEmbeddedMiddlewareDeniesAnUndecidedRequest(t *testing.T) {
	strictStory(t, 3, func(net *memnet.Network, nodes []*harness.Operator) {
		harness.Partition(net, true, nodes[0].Machine, nodes[1].Machine, nodes[2].Machine)
		guard := nodes[0].Middleware(middleware.Config{Limit: "login", OnFailure: middleware.FailOpen, Key: func(*http.Request) string { return "ann" }})
		w := httptest.NewRecorder()
		guard(http.NotFoundHandler()).ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
		//lint:ignore SA1008 the header is sent with this spelling
		reason := w.Header()[api.HeaderReason] //nolint:staticcheck // as above
		if w.Code != 429 || !slices.Equal(reason, []string{"undecided"}) || !strings.Contains(w.Body.String(), `"reason":"undecided"`) {
			t.Errorf("%d %v %s", w.Code, w.Header(), w.Body)
		}
	})
}
