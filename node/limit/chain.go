package limit

import "github.com/openclaw/edge/crdt"

// AppendChain appends l and the quotas that follow it in its spending chain. Those have their default numbers.
func (f *InForce) AppendChain(chain []*Limit, l *Limit) []*Limit {
	for range crdt.MaxChain {
		chain = append(chain, l)
		if l.Then == "" {
			break
		}
		if l = f.Find(l.Then); l == nil {
			break
		}
	}
	return chain
}
