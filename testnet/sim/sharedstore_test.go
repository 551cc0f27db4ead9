package sim_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/edge/persist"
)

// sharedStore is a Redis in memory, which can be down.
type sharedStore struct {
	down   atomic.Bool
	mu     sync.Mutex
	values map[string]persist.Value
}

func newSharedStore() *sharedStore { return &sharedStore{values: map[string]persist.Value{}} }

func (*sharedStore) Name() string       { return "redis" }
func (*sharedStore) Lag() time.Duration { return 0 }
func (*sharedStore) Close() error       { return nil }

func (s *sharedStore) do(op string, f func()) error {
	if s.down.Load() {
		return &persist.Error{Store: s.Name(), Op: op, Err: errors.New("connection refused")}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	f()
	return nil
}

func (s *sharedStore) Put(_ context.Context, values []persist.Value) error {
	return s.do("put", func() {
		for _, v := range values {
			v.Data = slices.Clone(v.Data)
			if v.Version > s.values[v.Key].Version {
				s.values[v.Key] = v
			}
		}
	})
}

func (s *sharedStore) Get(_ context.Context, keys []persist.Entry, each func(persist.Value) error) error {
	var found []persist.Value
	err := s.do("get", func() {
		for _, e := range keys {
			if v, ok := s.values[e.Key]; ok {
				found = append(found, v)
			}
		}
	})
	for i := 0; i < len(found) && err == nil; i++ {
		err = each(found[i])
	}
	return err
}

func (s *sharedStore) List(_ context.Context, prefix string) (all []persist.Entry, err error) {
	err = s.do("list", func() {
		for key, v := range s.values {
			if strings.HasPrefix(key, prefix) {
				all = append(all, persist.Entry{Key: key, Version: v.Version, Size: len(v.Data)})
			}
		}
	})
	return all, err
}

func (s *sharedStore) Delete(_ context.Context, keys []persist.Entry) error {
	return s.do("delete", func() {
		for _, e := range keys {
			if e.Version == 0 || e.Version == s.values[e.Key].Version {
				delete(s.values, e.Key)
			}
		}
	})
}
