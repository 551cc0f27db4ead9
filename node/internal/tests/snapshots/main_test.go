package snapshots

import (
	"testing"

	"github.com/openclaw/edge/node/internal/tests/harness"
)

func TestMain(m *testing.M) { harness.Main(m) }
