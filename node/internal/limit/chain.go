package limit

import (
	"slices"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
)

// AppendChain appends l and the quotas that follow it in its spending chain. The following quotas
// are the default variants, without any customer's plan or override.
func (f *InForce) AppendChain(chain []*Limit, l *Limit) []*Limit {
	for range crdt.MaxChain {
		chain = append(chain, l)
		if l.Then == "" {
			break
		}
		l = f.Find(l.Then)
		if l == nil {
			break
		}
	}
	return chain
}

// Preceding returns the names of the quotas whose setting `then` names l.
func (l *Limit) Preceding() []string { return l.preceding }

func precedingByName(set *crdt.Set) map[string][]string {
	preceding := map[string][]string{}
	for i := range set.Limits {
		if d := &set.Limits[i]; d.Then != "" {
			preceding[d.Then] = append(preceding[d.Then], d.Name)
		}
	}
	return preceding
}

// linkChains tells each quota which others come before or after it in a spending chain. It also
// updates the quotas that f has reused, because the others may have started a new window.
func (f *InForce) linkChains() {
	linked := map[*Limit][]*Limit{}
	for _, l := range f.All {
		if l.Then == "" || l.plans == nil {
			continue
		}
		for _, later := range f.AppendChain(nil, l)[1:] {
			linked[l] = append(linked[l], later)
			linked[later] = append(linked[later], l)
		}
	}
	for l, others := range linked {
		l.plans.linked.Store(&others)
		if l.next != nil {
			l.next.plans.linked.Store(&others)
		}
		if l.previous != nil {
			l.previous.plans.linked.Store(new(withPrevious(others)))
		}
	}
}

// withPrevious returns the quotas together with the previous windows that they keep.
func withPrevious(quotas []*Limit) []*Limit {
	all := slices.Clone(quotas)
	for _, q := range quotas {
		if q.previous != nil {
			all = append(all, q.previous)
		}
	}
	return all
}

// hasLinkedGrant says that a key has a top-up in another quota of a spending chain. Package plan
// assigns its flags from the lowest bit.
const hasLinkedGrant plan.Flags = 1 << 7

// standingInChain is standing with the flag hasLinkedGrant. Plans and overrides need no such flag,
// because they belong to the customer and not to one quota.
func (l *Limit) standingInChain(key string) plan.Standing {
	s := l.standing(key)
	if l.PlanChanges() == 0 {
		return s
	}
	linked := l.plans.linked.Load()
	hasGrant := func(q *Limit) bool { return l.plans.customers.Granted(q.Name, key, q.First) > 0 }
	if linked != nil && slices.ContainsFunc(*linked, hasGrant) {
		s.Flags |= hasLinkedGrant
	}
	return s
}
