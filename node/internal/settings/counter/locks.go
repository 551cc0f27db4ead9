package counter

import (
	"fmt"

	"github.com/cespare/xxhash/v2"
)

// LocksMark is part of the name of every hidden lockout limit. Config files do not allow it in a name.
const LocksMark = "!"

// LocksName returns the name under which the lockouts of a limit are stored.
func LocksName(limit string) string {
	return fmt.Sprintf("%.40s%s%016x", limit, LocksMark, xxhash.Sum64String(limit))
}
