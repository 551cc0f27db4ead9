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

// Preceding returns the names of the quotas whose setting `then` names l. It is for use within this module.
func Preceding(l *Limit) []string { return l.preceding }

func precedingByName(set *crdt.Set) map[string][]string {
	preceding := map[string][]string{}
	for i := range set.Limits {
		if d := &set.Limits[i]; d.Then != "" {
			preceding[d.Then] = append(preceding[d.Then], d.Name)
		}
	}
	return preceding
}
