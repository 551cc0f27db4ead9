package ctl

import (
	"strings"
	"testing"
	"time"

	"github.com/openclaw/edge/node/api"
)

func TestDenialsWithAGapAreCalledIncomplete(t *testing.T) {
	all := api.Denials{Since: time.Date(2020, 1, 2, 3, 4, 5, 0, time.UTC), Missing: []string{"edge-2"}}
	const want = "incomplete: they cover only the members that responded, since 2020-01-02 03:04:05"
	if got := coverage(&all); !strings.Contains(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
