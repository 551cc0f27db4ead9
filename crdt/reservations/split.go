package reservations

import (
	"cmp"
	"encoding/binary"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/wire"
)

// Split says how a request is divided among the quotas of a spending chain. The record of the first
// quota, the head, has the total usage and all shares. Each later quota has a link: a record with
// its own account, and a copy of its own share. A Split is immutable.
//
// Shares cannot merge by their maximum: (10, 20) and (0, 30) would make 40. So the highest version
// wins as a whole.
type Split struct {
	Link    bool
	Version uint64  // 0 if only the estimate has been divided, and not yet the usage
	Shares  []Share // sorted by limit; after a merge, the quotas of the lower version stay listed
}

// Share is one quota's part of an estimate and of the usage, in tokens.
type Share struct {
	Limit          string
	Reserved, Used int64
}

// maxShares is the maximum number of shares. It exceeds the length of a chain, because the chain
// can be edited while a reservation is open.
const maxShares = 4 * crdt.MaxChain

// Of returns a quota's share. s may be nil.
func (s *Split) Of(limit string) Share {
	for _, share := range s.All() {
		if share.Limit == limit {
			return share
		}
	}
	return Share{Limit: limit}
}

// All returns the shares. s may be nil.
func (s *Split) All() []Share {
	if s == nil {
		return nil
	}
	return s.Shares
}

// Total returns the sums of the shares.
func (s *Split) Total() (sum Share) {
	for _, share := range s.All() {
		sum.Reserved, sum.Used = sum.Reserved+share.Reserved, sum.Used+share.Used
	}
	return sum
}

// AwaitsSplit reports whether r is the record of a chain's first quota, and is settled with a usage
// that has not been divided among the quotas yet.
func (r *Reservation) AwaitsSplit() bool {
	s := r.Split
	isHead := s != nil && !s.Link
	if !isHead || r.Void || r.used <= 0 {
		return false
	}
	return s.Version == 0 || s.Total().Used != r.used-1
}

// JoinSplit merges a split, whose shares may be in any order, and reports whether r has changed.
func (r *Reservation) JoinSplit(o *Split) bool {
	if o == nil {
		return false
	}
	own := cmp.Or(r.Split, new(Split))
	merged := &Split{Link: own.Link || o.Link, Version: max(own.Version, o.Version), Shares: slices.Concat(own.Shares, o.Shares)}
	for i := range merged.Shares {
		share := &merged.Shares[i]
		*share = Share{Limit: share.Limit}
		for _, s := range []*Split{own, o} {
			share.Reserved = max(share.Reserved, s.Of(share.Limit).Reserved)
			if s.Version == merged.Version {
				share.Used = max(share.Used, s.Of(share.Limit).Used)
			}
		}
	}
	slices.SortFunc(merged.Shares, func(a, b Share) int { return strings.Compare(a.Limit, b.Limit) })
	merged.Shares = slices.Compact(merged.Shares)
	merged.Shares = merged.Shares[:min(len(merged.Shares), maxShares)]
	r.Split = merged
	return merged.Link != own.Link || merged.Version != own.Version || !slices.Equal(merged.Shares, own.Shares)
}

// Append encodes a split in unsigned varints, or appends nothing for nil:
//
//	┌──────┬─────────┬─ shares, to the end ────────────────┐
//	│ link │ version │ length  limit  reserved  used       │
//	└──────┴─────────┴─────────────────────────────────────┘
func (s *Split) Append(b []byte) []byte {
	if s == nil {
		return b
	}
	b = binary.AppendUvarint(binary.AppendUvarint(b, wire.Bit(s.Link)), s.Version)
	for _, share := range s.Shares {
		b = append(binary.AppendUvarint(b, uint64(len(share.Limit))), share.Limit...)
		b = binary.AppendUvarint(binary.AppendUvarint(b, uint64(share.Reserved)), uint64(share.Used))
	}
	return b
}

// DecodeSplit decodes the output of Append. It returns nil for any input that Append would not
// write for a valid split.
func DecodeSplit(encoded string) *Split {
	rest := []byte(encoded)
	next := func(most uint64) uint64 {
		v, n := binary.Uvarint(rest)
		rest = rest[max(0, n):]
		return min(v, most)
	}
	s := &Split{Link: next(1) == 1, Version: next(1<<63 - 1)}
	for last := ""; len(rest) > 0 && len(s.Shares) < maxShares; {
		length := int(next(crdt.MaxName))
		if length > len(rest) || string(rest[:length]) <= last {
			return nil
		}
		last, rest = string(rest[:length]), rest[length:]
		s.Shares = append(s.Shares, Share{last, int64(next(uint64(crdt.MaxUsed))), int64(next(uint64(crdt.MaxUsed)))})
	}
	if len(s.Shares) == 0 || string(s.Append(nil)) != encoded {
		return nil
	}
	return s
}
