package webhook

import (
	"bytes"
	"cmp"
	"encoding/json"
	"maps"
	"slices"

	"github.com/openclaw/edge/crdt"
)

type savedDenial struct {
	Limit    string     `json:"limit"`
	Key      []byte     `json:"key"` // need not be UTF-8
	Window   uint32     `json:"window"`
	Cost     int64      `json:"cost"`
	ErasedAt crdt.Stamp `json:"erased_at,omitempty"`
}

// SaveState encodes the denials whose events are undelivered, without those of erased customers.
func (s *Sender) SaveState() []byte {
	s.denials.mu.RLock()
	waiting := maps.Clone(s.denials.waiting)
	s.denials.mu.RUnlock()
	var all []savedDenial
	for id, d := range waiting {
		if !s.cfg.Limiter.CaughtUp() || s.deniedBy(id, d.erasedAt) != nil {
			all = append(all, savedDenial{id.limit, []byte(id.key), id.window, d.cost, d.erasedAt})
		}
	}
	if len(all) == 0 {
		return nil
	}
	slices.SortFunc(all, func(a, b savedDenial) int { return cmp.Or(cmp.Compare(a.Limit, b.Limit), bytes.Compare(a.Key, b.Key)) })
	saved, _ := json.Marshal(all) // cannot fail for these types
	return saved
}

// LoadState adds the denials that SaveState has encoded in an earlier run.
func (s *Sender) LoadState(saved []byte) error {
	var all []savedDenial
	if err := json.Unmarshal(saved, &all); err != nil {
		return err
	}
	s.denials.mu.Lock()
	defer s.denials.mu.Unlock()
	for _, d := range all {
		putBounded(s.denials.waiting, bucketID{limit: d.Limit, key: string(d.Key), window: d.Window, denied: true}, denial{d.Cost, d.ErasedAt})
	}
	return nil
}
