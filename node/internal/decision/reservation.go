package decision

import (
	"cmp"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/reserve"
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
// limit that was reserved. If this node does not know the reservation, it asks the other members,
// for up to a second.
func (s *Service) Settle(id string, used Args) ([]reserve.Settled, error) {
	if err := s.CheckUsageNames(id, used); err != nil {
		return nil, err
	}
	return s.Reservations.SettleUnlessLost(id, usage{s.Limiter.InForce(), id, used}.of)
}

// Renew settles what was used so far, and reserves the rest of the estimate under a new ID. The
// parameter used holds the usage, and may give the new lifetime as "ttl".
func (s *Service) Renew(id string, used Args) (reserve.Reserved, error) {
	ttl, err := used.TTL()
	if err = cmp.Or(s.CheckUsageNames(id, used, "ttl"), err); err != nil {
		return reserve.Reserved{}, err
	}
	return s.Reservations.Renew(id, ttl, usage{s.Limiter.InForce(), id, used}.of)
}

// CheckUsageNames rejects the arguments of a settlement or a renewal that are neither amounts nor
// in more. An amount that any limit counts, or has counted, is accepted even if the reservation
// lacks that limit: the config may have changed during the work, whose usage must not be lost.
func (s *Service) CheckUsageNames(id string, args Args, more ...string) error {
	set := s.Limiter.InForce()
	for _, a := range args {
		if HasName(more, a.Name) || s.isAmount(set, a.Name) {
			continue
		}
		var names []string
		for _, l := range s.Reservations.ReservedOn(id) {
			names = appendNew(names, appendUsageNames(nil, set, id, l)...)
		}
		if err := (Args{a}).Only("parameter", append(names, more...)); err != nil {
			return err
		}
	}
	return nil
}

func (s *Service) isAmount(set *limit.InForce, name string) bool {
	counts := func(l *limiter.Limit) bool { return l.Amount != "" && strings.EqualFold(l.Amount, name) }
	if strings.EqualFold(name, "used") || slices.ContainsFunc(set.All, counts) {
		return true
	}
	return s.Reservations.WasCounted != nil && s.Reservations.WasCounted(name)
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
