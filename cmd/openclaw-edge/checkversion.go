package main

import (
	"fmt"
	"reflect"

	"github.com/openclaw/edge/node/config"
)

// warnOfOutdatedVersion warns if a cluster that runs the file against would reject c because of its
// version. Files with neither a version nor a join list are taken to be for a single node, which
// applies any version.
func (r *checkReport) warnOfOutdatedVersion(c *config.Config, against string) {
	old, _, _ := config.ReadPolicy(against) // check has reported its errors
	isForOneNode := old.LimitsVersion == 0 && len(c.Join) == 0
	if isForOneNode || c.LimitsVersion > old.LimitsVersion || reflect.DeepEqual(c.Limits, old.Limits) {
		return
	}
	r.warn(stdout, fmt.Sprintf("%s: warning: the limits have changed, so a cluster needs a higher version; set version: %d", c.File, old.LimitsVersion+1))
}
