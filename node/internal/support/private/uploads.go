package private

import (
	"context"
	"io"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// Uploads is what the HTTP API needs from a node for imports and restores.
type Uploads struct {
	Room func() memory.Room
	// ReadBackup verifies a backup and checks that it fits. Nothing changes until its result is called.
	ReadBackup func(io.Reader) (Restore, error)
}

// Restore merges a backup that has been read.
type Restore func(context.Context) (api.Restored, error)

// ReservationsNeed estimates what the restore of one batch into a *reserve.Reservations needs.
var ReservationsNeed func(reservations any, batch []byte) memory.Need
