package founding

import (
	"cmp"
	"slices"
)

// MaxOrigins is the maximum length of Log.Origins. Dropping an origin is safe: at worst, a
// long-absent node that knows only that origin is taken for another cluster when it returns, and a
// new log is created unnecessarily.
const MaxOrigins = 16

// Ballot orders attempts to found a log, and identifies the log that results.
type Ballot struct {
	Number uint64
	Writer uint64 // identifies the run of the founder's process
}

// Compare orders ballots.
func (b Ballot) Compare(o Ballot) int {
	return cmp.Or(cmp.Compare(b.Number, o.Number), cmp.Compare(b.Writer, o.Writer))
}

// Voter is a member of a log.
type Voter struct {
	Name string
	ID   uint64 // its Raft ID
}

// Log describes a log that exists or has been proposed. Its slices are never changed in place.
type Log struct {
	Ballot  Ballot
	Origins []uint64 // the Writer of the first founder of each cluster from which the log descends
	Voters  []Voter
	Base    uint64 // the highest term of the log's predecessors; its own terms are higher
	Used    bool   // the log or one of its predecessors has decided a request
}

// Exists reports whether l is not the zero value.
func (l Log) Exists() bool { return l.Ballot != Ballot{} }

// Covers reports whether l is o or a successor of o. Ballots are compared only if the logs share an
// origin, because those of unrelated clusters are independent.
func (l Log) Covers(o Log) bool {
	return !o.Exists() || l.isRelated(o) && l.Ballot.Compare(o.Ballot) >= 0
}

func (l Log) isRelated(o Log) bool {
	return slices.ContainsFunc(l.Origins, func(origin uint64) bool { return slices.Contains(o.Origins, origin) })
}

func (l Log) coversAll(logs []Log) bool {
	return !slices.ContainsFunc(logs, func(o Log) bool { return !l.Covers(o) })
}

// Position is the last entry of a replica.
type Position struct{ Term, Index uint64 }

func (p Position) compare(o Position) int {
	return cmp.Or(cmp.Compare(p.Term, o.Term), cmp.Compare(p.Index, o.Index))
}

// Lists reports whether a member is one of the voters.
func Lists(voters []Voter, name string) bool {
	return slices.ContainsFunc(voters, func(v Voter) bool { return v.Name == name })
}

func count[T any](all []T, counts func(T) bool) (n int) {
	for _, v := range all {
		if counts(v) {
			n++
		}
	}
	return n
}

func isMajority[T any](all []T, counts func(T) bool) bool { return 2*count(all, counts) > len(all) }

func without[T any](all []T, drop func(T) bool) []T {
	return slices.DeleteFunc(slices.Clone(all), drop)
}
