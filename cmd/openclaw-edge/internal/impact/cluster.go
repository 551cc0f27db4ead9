package impact

import (
	"fmt"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/config"
)

// Encode returns the limits and the version of a config as a request for a preview has them.
func Encode(c *config.Config) ([]byte, error) {
	set, err := crdt.NewSet(0, c.LimitsVersion, c.Limits)
	if err != nil {
		return nil, err
	}
	return set.Bytes(), nil
}

// WarningsSince is like Warnings, for the encoded limits in a node's preview.
func WarningsSince(active []byte, after []crdt.Definition) ([]string, error) {
	before, err := crdt.DecodeSet(active)
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's limits: %w", err)
	}
	return Warnings(before.Limits, after), nil
}
