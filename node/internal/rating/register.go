package rating

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"

	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/internal/decision"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/request/key"
)

// register is the hash that a ballot's vote is kept under; 0: it is kept under none. Of a secure
// hash 64 bits: nobody finds a rater whose vote would replace another's, and no two of a million
// raters meet but once in 40 million subjects. The subject goes into it, so that what is stored
// does not tell which votes are one person's.
func (b *Ballot) register() uint64 {
	kind, id := byte('r'), b.Rater
	if id == "" {
		kind, id = 'o', b.Once
	}
	if id == "" {
		return 0
	}
	text := append(make([]byte, 0, 2+ratings.MaxSubject+maxRater), kind, byte(len(b.Subject)))
	sum := sha256.Sum256(append(append(text, b.Subject...), id...))
	return min(max(1, binary.BigEndian.Uint64(sum[:])), remover-1)
}

// registers are where a rater's vote may be. They differ if the voting limit normalizes the rater:
// earlier releases stored a vote under the spelling that it came with. Only hashes are stored, so
// such a vote can be found by that spelling alone.
type registers struct{ normal, spelled uint64 }

// registers applies the key rules of the voting limit, which may be nil.
func (b *Ballot) registers(l *limiter.Limit) registers {
	normal := *b
	if l != nil && b.Rater != "" {
		normal.Rater = cmp.Or(key.Identity(l.KeySpec, b.Rater), b.Rater)
	}
	spelled := b.register()
	if normal.Rater == b.Rater {
		return registers{spelled, spelled}
	}
	return registers{normal.register(), spelled}
}

// votingLimit returns the limit whose key rules apply to raters, or nil.
func (r *Ratings) votingLimit() *limiter.Limit {
	takes := decision.Service{Limiter: r.Takes}
	return identifying(takes.Limits(&decision.Request{Name: r.RatingsLimit()}))
}

// identifying returns the voting limit whose key rules apply to raters, or nil. Most keys of a group
// are not raters, and the rules for an address or a credential would merge different ones.
func identifying(limits []*limiter.Limit) *limiter.Limit {
	if len(limits) == 1 {
		return limits[0]
	}
	if slices.ContainsFunc(limits, func(l *limiter.Limit) bool { return l.Key == "" }) {
		return nil // that limit counts raters, as they are spelled
	}
	for _, l := range limits {
		if slices.ContainsFunc(key.Parts(l.KeySpec), func(p key.Part) bool { return p.Lower }) {
			return l
		}
	}
	return nil
}
