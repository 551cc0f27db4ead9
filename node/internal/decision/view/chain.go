package view

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
)

// chain holds the states of one key in the quotas of a spending chain, in spending order.
type chain []*Key

// chainsOf returns a chain for each limit that follows no other. It has one element if the limit
// has no `then`.
func chainsOf(keys []Key) (all []chain) {
	byName, follows := map[string]*Key{}, map[string]bool{}
	for i := range keys {
		byName[keys[i].Numbers.Name], follows[keys[i].Numbers.Then] = &keys[i], true
	}
	for i := range keys {
		if follows[keys[i].Numbers.Name] {
			continue
		}
		var c chain
		for k := &keys[i]; k != nil && len(c) < crdt.MaxChain; k = byName[k.Numbers.Then] {
			c = append(c, k)
		}
		all = append(all, c)
	}
	return all
}

// Chains returns the balance of each spending chain among the keys.
func Chains(keys []Key) (all []api.Chain) {
	for _, c := range chainsOf(keys) {
		if len(c) > 1 {
			all = append(all, c.balance())
		}
	}
	return all
}

func (c chain) balance() (b api.Chain) {
	for _, k := range c {
		b.Quotas = append(b.Quotas, k.Numbers.Name)
		b.Left += max(0, k.Bucket.Level.Whole())
		b.Unlimited = b.Unlimited || k.Numbers.Unlimited
	}
	if next := &c[0].Next; next.Chain.Summed { // it also lacks the estimates that no longer fit into their quotas
		b.Left = min(b.Left, next.Level.Whole())
	}
	return b
}

func (c chain) name() string { return strings.Join(c.balance().Quotas, ", then ") + c[0].scope() }

// why explains the denial of a request to the first quota.
func (c chain) why() string {
	first := c[0]
	if len(c) == 1 || first.Next.Blocked {
		return first.why()
	}
	name := c.name()
	left := func(k *Key) float64 { return (k.Numbers.Effective() - k.Bucket.Used).Tokens() }
	isOverdrawn := slices.ContainsFunc(c, func(k *Key) bool { return left(k) < 0 && k.Reserved > 0 })
	switch {
	case first.Next.Undecided:
		return fmt.Sprintf("The balance of %s needs a strict quota, and this node reaches no leader", name)
	case !isOverdrawn && slices.ContainsFunc(c, func(k *Key) bool { return left(k) >= 1 && k.Numbers.Withheld > 0 }):
		return fmt.Sprintf("The cluster is partitioned, and this node may spend no more of %s, although a balance is left", name)
	case slices.ContainsFunc(c, func(k *Key) bool { return left(k)+k.Reserved >= 1 }):
		return fmt.Sprintf("Open reservations hold the rest of %s; requests are allowed when enough of them are settled or expire", name)
	}
	return fmt.Sprintf("The balance of %s is used up; %s", name, c.relief())
}

// relief returns a clause that names the first quota of the chain to reset, or says that a top-up
// is needed if none will.
func (c chain) relief() string {
	renewed := slices.DeleteFunc(slices.Clone(c), func(k *Key) bool { return k.Numbers.Window == crdt.Lifetime || k.Numbers.Base() == 0 })
	if len(renewed) == 0 {
		return "it needs a top-up or a larger capacity"
	}
	l := slices.MinFunc(renewed, func(a, b *Key) int { return a.Numbers.End().Compare(b.Numbers.End()) }).Numbers
	return l.Name + " resets at " + instant(l.End())
}
