package account

import (
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// The heap of each item, in bytes and without its texts.
const (
	heapPerAccount  = 190
	heapPerOverride = 100
	heapPerTerms    = 100 // of an account with an expiry or a blocked network
	heapPerGrant    = 400
	heapPerErasure  = 200

	workingPerBucket = 300 // that Limiter.Replan adapts
	workingPerSearch = 300 // for each customer, if Limiter.Replan has to search composite keys
)

// ImportNeed estimates the data that Service.Apply would add, and the working memory that depends
// on the node's buckets.
func (s *Service) ImportNeed(changes []Change) (need memory.Need) {
	byKey := map[string]int64{}
	for i := range changes {
		byKey[changes[i].Key]++
		updates, _ := s.updatesOf(&changes[i]) // Apply reports the error
		for j := range updates {
			known := s.Customers.Account(updates[j].Key, updates[j].Value)
			written := known.Write(&updates[j], 0)
			need.Data += growth(&known, &written)
		}
	}
	for key, customers := range byKey {
		need.Working += s.replanBytes(key, customers)
	}
	return need
}

// replanBytes estimates the working memory of Limiter.Replan for a number of customers of one key.
func (s *Service) replanBytes(key string, customers int64) (bytes int64) {
	const compositeKeys = 10 // assumed for each customer
	var search int64
	for _, l := range s.Limiter.InForce().All {
		buckets := l.Held.Load()
		switch {
		case l.Rate == (crdt.Rate{}) || buckets == 0:
		case !slices.ContainsFunc(l.Keys, func(name string) bool { return strings.EqualFold(name, key) }):
		case len(l.Keys) == 1:
			bytes += min(buckets, customers) * workingPerBucket
		default:
			bytes += min(buckets, customers*compositeKeys) * workingPerBucket
			search = customers * workingPerSearch
		}
	}
	return bytes + search
}

// RestoreNeed estimates what a batch of RecordsKind would add.
func RestoreNeed(customers *plan.Customers, batch []byte) (need memory.Need) {
	_ = ledger.Each(batch, func(record ledger.Record) { // the restore reports the error
		switch in := record.(type) {
		case *ledger.Account:
			key, value, _ := strings.Cut(in.Name, "=")
			known := customers.Account(key, value)
			need.Data += growth(&known, in)
		case *ledger.Grant:
			if _, known := customers.Grant(in.GrantName); !known {
				need.Data += heapPerGrant + memory.TextBytes(len(in.Key)+len(in.ID))
			}
		case *ledger.Erasure:
			if customers.ErasureByTag(in.Who.Tag()).At == 0 {
				need.Data += heapPerErasure
			}
		}
	})
	return need
}

// growth returns the heap that merging in adds to the known account.
func growth(known, in *ledger.Account) (bytes int64) {
	if known.Changed() == 0 {
		bytes += heapPerAccount + memory.TextBytes(len(in.Name))
	}
	if in.Block.At > known.Block.At {
		bytes += max(0, memory.TextBytes(len(in.Block.Value))-memory.TextBytes(len(known.Block.Value)))
	}
	if in.Changed() > known.Changed() && hasTerms(in) && !hasTerms(known) {
		bytes += heapPerTerms
	}
	for _, o := range in.Overrides {
		if known.Override(o.Limit).At == 0 {
			bytes += heapPerOverride
		}
	}
	return bytes
}

func hasTerms(a *ledger.Account) bool { return a.Block.Terms != (ledger.Terms{}) || a.LastEnd() != 0 }
