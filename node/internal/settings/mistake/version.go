package mistake

import (
	"fmt"

	"github.com/openclaw/edge/crdt"
)

// ReusedVersion returns a Mistake for which Check rejects the file at path if it has other limits
// under the working version. It is for a starting member of a cluster, whose file would otherwise
// win or lose by its hash. A reload rejects such a file anyway.
func ReusedVersion(path string) Mistake { return Mistake{path, reusedVersion{}} }

type reusedVersion struct{}

func (reusedVersion) isReplaced(working Working, file *crdt.Set) bool {
	return working.Edition.Number == file.Edition.Number && !file.Same(working.Set)
}

func (reusedVersion) err(path string, file *crdt.Set) error {
	version := file.Edition.Version()
	return fmt.Errorf("%s: the cluster has different limits under the same version (%d); set version: %d", path, version, version+1)
}
