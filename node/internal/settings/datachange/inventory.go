package datachange

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/node/internal/settings/counter"
)

// Inventory holds the names that customer data refers to.
type Inventory struct {
	Limits map[string]bool // with usage or overrides, including the hidden limits that hold lockouts
	Keys   map[string]bool // with plans, blocks or overrides; in lower case
	Plans  map[string]bool // with customers
}

// Affects reports whether the change concerns any of the data. A nil Inventory stands for unknown
// data, which every change may affect.
func (c Change) Affects(data *Inventory) bool {
	if data == nil {
		return true
	}
	hasAccounts := func(key string) bool { return data.Keys[strings.ToLower(key)] }
	isUsed := data.Limits[c.Limit] || data.Limits[counter.LocksName(c.Limit)]
	return isUsed || data.Plans[c.plan] || slices.ContainsFunc(c.keys, hasAccounts)
}
