package status

import (
	"slices"

	"github.com/openclaw/edge/node/internal/diagnostics/tokenuse"
)

// Rotation is a kind of token of which one or more members accept two.
type Rotation struct {
	Kind     string   `json:"kind"`
	Variable string   `json:"variable"`
	Nodes    []string `json:"nodes"`
	// OtherNodes record no use: they have one token, run an earlier release, or have not reported.
	OtherNodes []string    `json:"other_nodes"`
	ObservedMS int64       `json:"observed_ms"` // since the latest start of one of Nodes, which forgets the earlier uses
	Tokens     [2]TokenUse `json:"tokens"`      // in the order of the variable
}

// TokenUse is the last use of a token on any member. It is empty if there was none.
type TokenUse struct {
	IdleMS *int64 `json:"idle_ms,omitempty"`
	Node   string `json:"node,omitempty"`
}

// mergeRotations combines the members' reports by the kind of token.
func mergeRotations(all []response) (merged []Rotation) {
	for _, one := range all {
		for _, r := range one.Rotations {
			i := slices.IndexFunc(merged, func(known Rotation) bool { return known.Kind == r.Kind })
			if i < 0 {
				i = len(merged)
				merged = append(merged, Rotation{Kind: r.Kind, Variable: r.Variable, ObservedMS: r.ObservedMS, OtherNodes: []string{}})
			}
			merged[i].add(one.member.Node, r)
		}
	}
	for i := range merged {
		for _, one := range all {
			if node := one.member.Node; !slices.Contains(merged[i].Nodes, node) {
				merged[i].OtherNodes = union(merged[i].OtherNodes, []string{node})
			}
		}
	}
	return merged
}

func (r *Rotation) add(node string, own tokenuse.Rotation) {
	r.Nodes = union(r.Nodes, []string{node})
	r.ObservedMS = min(r.ObservedMS, own.ObservedMS)
	for i, idle := range own.IdleMS {
		latest := r.Tokens[i].IdleMS
		if idle != nil && (latest == nil || *idle < *latest) {
			r.Tokens[i] = TokenUse{idle, node}
		}
	}
}
