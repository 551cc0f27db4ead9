package config_test

import (
	"encoding/json"
	"fmt"
	"math"
	"os"
	"testing"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/support/fallback"
)

// This test is not in package fallback, because its imports would then be in the go.sum of every
// program that uses the client. The JavaScript and Python clients are tested with the same table.
func TestFallbackRatesAreReadAsInTheConfig(t *testing.T) {
	file, err := os.ReadFile("../client/testdata/fallback.json")
	if err != nil {
		t.Fatal(err)
	}
	var table struct {
		Rates []struct {
			Seconds float64 `json:"seconds_per_token"` // 0: invalid
			Texts   []string
		}
	}
	if err := json.Unmarshal(file, &table); err != nil {
		t.Fatal(err)
	}
	for _, row := range table.Rates {
		for _, text := range row.Texts {
			var ofNode, ofClient float64
			if cfg, _, err := config.Parse("", fmt.Appendf(nil, "limits: [{name: a, capacity: 1, refill_rate: %q}]", text)); err == nil {
				ofNode = 1 / cfg.Limits[0].Rate.PerSecond()
			}
			if size, err := fallback.ParseSize(1, text); err == nil {
				ofClient = 1 / size.PerSecond
			}
			rounding := row.Seconds * 1e-12
			if math.Abs(ofNode-row.Seconds) > rounding || math.Abs(ofClient-row.Seconds) > rounding {
				t.Errorf("%q: a token takes %v s in a node and %v s in the client, want %v", text, ofNode, ofClient, row.Seconds)
			}
		}
	}
}
