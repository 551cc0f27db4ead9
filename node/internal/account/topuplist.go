package account

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
)

const (
	topUpsPerPage = 1000
	latestTopUps  = 10
)

// TopUpsAfter returns the next page of a key's top-ups. The parameter after is the cursor: the last
// ID of the previous page. Top-ups are ordered by ID rather than by time, because a retry changes a
// top-up's time and would move it relative to the cursor.
func (s *Service) TopUpsAfter(l *limit.Limit, key, after string) api.TopUps {
	all := slices.DeleteFunc(s.topUps(l, key), func(t api.TopUp) bool { return t.ID <= after })
	slices.SortFunc(all, func(a, b api.TopUp) int { return strings.Compare(a.ID, b.ID) })
	page := api.TopUps{Limit: l.Name, Key: l.Shown(key), TopUps: all}
	if len(all) > topUpsPerPage {
		page.TopUps, page.Next = all[:topUpsPerPage], all[topUpsPerPage-1].ID
	}
	return page
}

// LatestTopUps returns a key's latest top-ups in the current window, newest first.
func (s *Service) LatestTopUps(l *limit.Limit, key string) []api.TopUp {
	all := slices.DeleteFunc(AllTopUps(s, l, key), func(t api.TopUp) bool { return t.Expired })
	return all[:min(len(all), latestTopUps)]
}

// AllTopUps returns all of a key's top-ups that the node remembers, newest first.
func AllTopUps(s *Service, l *limit.Limit, key string) []api.TopUp {
	all := s.topUps(l, key)
	slices.SortFunc(all, func(a, b api.TopUp) int { return cmp.Or(b.At.Compare(a.At), strings.Compare(b.ID, a.ID)) })
	return all
}

func (s *Service) topUps(l *limit.Limit, key string) []api.TopUp {
	all := []api.TopUp{}
	if s == nil || s.Customers == nil {
		return all
	}
	for _, g := range s.Customers.GrantsOf(l.Name, key) {
		all = append(all, api.TopUp{ID: g.ID, Tokens: g.Amount.Whole(), At: g.At.Time().UTC(), Revoked: g.Revoked, Expired: g.Window != l.First})
	}
	return all
}
