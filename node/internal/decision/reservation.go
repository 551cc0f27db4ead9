package decision

import (
	"cmp"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/limit"
	"github.com/openclaw/edge/node/limiter"
	"github.com/openclaw/edge/node/reserve"
)

func (s *Service) reserve(req *Request, res *Result) error {
	asks := res.Asks()
	group := ""
	if asks[0].Limit.Name != req.Name {
		group = req.Name
	}
	out, err := s.Reservations.ReserveScreened(group, asks, cmp.Or(req.TTL, reserve.DefaultTTL))
	if err != nil {
		return err
	}
	res.ID, res.Expires = out.ID, out.Expires
	res.conclude(out.ID != "")
	return nil
}

// Settle replaces the estimates of a reservation by what was used. It returns one part for each
// limit that was reserved. Arguments that none of these limits counts are ignored, because the
// config may have changed since the reservation was made. If this node does not know the
// reservation, it asks the other members, for up to a second.
func (s *Service) Settle(id string, used Args) ([]reserve.Settled, error) {
	return s.Reservations.SettleUnlessLost(id, usage{s.Limiter.InForce(), id, used}.of)
}

// Renew settles what was used so far, and reserves the rest of the estimate under a new ID. The
// parameter used holds the usage, and may give the new lifetime as "ttl".
func (s *Service) Renew(id string, used Args) (reserve.Reserved, error) {
	ttl, err := used.TTL()
	if err != nil {
		return reserve.Reserved{}, err
	}
	return s.Reservations.Renew(id, ttl, usage{s.Limiter.InForce(), id, used}.of)
}

// UsageNames returns, for each limit of a reservation that needs an amount, the names of the
// arguments that can report it.
func (s *Service) UsageNames(id string) (all [][]string) {
	set := s.Limiter.InForce()
	for _, l := range s.Reservations.ReservedOn(id) {
		if names := appendUsageNames(nil, set, id, l); names != nil {
			all = append(all, names)
		}
	}
	return all
}

// AppendUsageNames appends the names that UsageNames would return, as one flat list.
func (s *Service) AppendUsageNames(names []string, id string) []string {
	set := s.Limiter.InForce()
	for _, l := range s.Reservations.ReservedOn(id) {
		names = appendUsageNames(names, set, id, l)
	}
	return names
}

// appendUsageNames appends the argument names that can report the usage of one limit. l is the
// limit as it was when the reservation was made, or nil if this node has not received the reservation.
func appendUsageNames(names []string, set *limit.InForce, id string, l *limiter.Limit) []string {
	if l != nil && l.InFlight {
		return names
	}
	if !strings.Contains(id, ".") { // only the ID of a group's reservation contains a dot
		names = append(names, "used")
	}
	if l == nil {
		return appendAmountNames(names, set.All)
	}
	return appendAmountNames(names, []*limiter.Limit{l, cmp.Or(set.Find(l.Name), l)}) // the amount may have a new name
}

// usage is what a caller has reported for a reservation.
type usage struct {
	set  *limit.InForce
	id   string
	args Args
}

// of returns what was used of one limit.
func (u usage) of(l *limiter.Limit) (int64, error) {
	names := appendUsageNames(make([]string, 0, 4), u.set, u.id, l)
	for _, name := range names {
		if text, given := u.args.Get(name); given {
			return ParseTokens(name, text, 0)
		}
	}
	switch {
	case len(names) == 0:
		return 0, nil
	case names[0] != "used":
		return 0, missingAmount(names[0])
	}
	return 0, api.Refuse("used must be the number of tokens actually used, an integer from 0 to %d, as in ?used=812", crdt.MaxUsed)
}
