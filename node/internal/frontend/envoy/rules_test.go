package envoy

import (
	"slices"
	"testing"

	commonv3 "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
	"github.com/openclaw/edge/node/nodetest"
)

// Envoy's descriptor comes to the bucket that every other way comes to: the examples are those of node/api.
func TestADescriptorHasTheKeyThatAllHave(t *testing.T) {
	for _, e := range nodetest.Examples(t, "../../../api/testdata/keys.json") {
		if slices.Contains(e.Values, "") { // an empty one has a key of its own
			continue
		}
		var rule rule
		var entries []*commonv3.RateLimitDescriptor_Entry
		for i, v := range e.Values {
			name := "X-" + string(rune('A'+i))
			rule.Match = append(rule.Match, config.EnvoyEntry{Key: name})
			entries = append(entries, &commonv3.RateLimitDescriptor_Entry{Key: name, Value: v})
		}
		if k := rule.key(&limiter.Limit{Keys: []string{"key"}, KeySpec: key.Parse([]string{""})}, entries, ""); k.Bucket != e.Key {
			t.Errorf("%.40q: %s, want %s", e.Values, k.Bucket, e.Key)
		}
	}
}
