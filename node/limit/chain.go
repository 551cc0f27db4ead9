package limit

import "github.com/openclaw/edge/crdt"

// AppendChain appends l and the quotas that follow it in its spending chain. The following quotas are the default variants, without any customer's
// plan or override.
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
