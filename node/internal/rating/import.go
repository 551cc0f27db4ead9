package rating

import (
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/crdt/ratings"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/rating/ratingcsv"
	"github.com/openclaw/edge/node/internal/support/memory"
)

// ImportOptions are the options of Ratings.Import.
type ImportOptions struct {
	ratingcsv.Options
	DryRun   bool // only check the file
	Add      bool // accept totals for subjects that have other votes
	LastWins bool // accept opposite votes of a rater on a subject, and keep the last
}

// Imported says what has become of the rows of a file. The others were already imported.
type Imported struct {
	Changed    int
	Superseded int // the rater has voted or withdrawn in the cluster
	Warnings   []string
}

// An import is merged like the state of a peer, so it counts once however often and wherever it is
// repeated.
//
// The stamp of an imported vote is the Unix time of the import in milliseconds, without the shift
// that crdt.StampAt applies. So it reads as January 1970, before every real vote, and a later
// import still wins over an earlier one.
const lastImportStamp crdt.Stamp = 1 << 44

// importSlot holds the imported totals of a subject on all nodes, and merges by maximum. Nodes
// count anonymous votes with the serial 0.
var importSlot = crdt.SlotID{Serial: 1}

// importPlan compares a file with the ratings, and collects what it would change.
type importPlan struct {
	Imported
	r     *Ratings
	limit *limiter.Limit
	add   bool

	changes         []importChange
	stamp           crdt.Stamp // above those of the imported votes that it replaces
	subjects, votes int64      // the room that it needs
	bytes           int64      // of its new subjects and totals
	reversals       reversals
}

// reversals counts the rows that have the opposite vote of their rater's previous row on that
// subject, and describes the first in the file.
type reversals struct {
	count          int
	subject        string
	line, previous int32
}

func (r *reversals) add(subject string, line, previous int32) {
	r.count++
	if r.count == 1 || line < r.line {
		*r = reversals{r.count, subject, line, previous}
	}
}

// importChange has the votes or totals to merge into one subject.
type importChange struct {
	*ratingcsv.Subject
	votes []importVote
}

type importVote struct {
	registers
	line  int32
	value int8
}

// Import checks a whole file, and then merges it. After an error, nothing has changed.
func (r *Ratings) Import(file *ratingcsv.File, options ImportOptions) (Imported, error) {
	p := importPlan{r: r, limit: r.votingLimit(), add: options.Add, stamp: crdt.Stamp(r.Wall().UnixMilli())}
	plan := p.planVotes
	if file.HasTotals {
		plan = p.planTotals
	}
	for _, rows := range file.Subjects {
		if err := plan(rows); err != nil {
			return Imported{}, err
		}
	}
	if v := p.reversals; v.count > 0 {
		found := fmt.Sprintf("line %d: this rater has the opposite vote on %.64q on line %d (changed votes in the file: %d)",
			v.line, v.subject, v.previous, v.count)
		if !options.LastWins {
			return Imported{}, api.Refuse("%s; keep one row of each, or sort the oldest first and use --last-wins (over HTTP, ?last_wins=true)", found)
		}
		p.Warnings = append(p.Warnings, found+"; the last row of each counts")
	}
	if err := options.Memory.Check(memory.Need{Data: p.bytes + p.votes*heapPerVote}); err != nil {
		return Imported{}, err
	}
	if !options.DryRun {
		p.apply()
	}
	return p.Imported, nil
}

// apply merges the changes. If requests have taken their room meanwhile, they use the room that is
// kept for peers.
func (p *importPlan) apply() {
	// The rankings order ties by name, so neighbors in this order share their cached path.
	slices.SortFunc(p.changes, func(a, b importChange) int { return strings.Compare(a.Name, b.Name) })
	for _, c := range p.changes {
		name := []byte(c.Name)
		merge := func(part ratings.Rating) {
			p.r.join(&ratings.Entry{Subject: name, Rating: part}, p.stamp, true, func(uint32) {})
		}
		if c.votes == nil {
			var part ratings.Rating
			part.Add(importSlot, c.Up, c.Down)
			merge(part)
		}
		for votes := range slices.Chunk(c.votes, underOneLock) {
			var part ratings.Rating
			for _, v := range votes {
				part.Vote(v.normal, int(v.value), p.stamp)
			}
			merge(part)
		}
	}
}

func rejectLine(status, line int, format string, args ...any) error {
	return &api.Refusal{Status: status, Detail: fmt.Sprintf("line %d: %s", line, fmt.Sprintf(format, args...))}
}

// find returns a subject, which is empty if it is new, and its imported totals. Caller holds the lock.
func (p *importPlan) find(rows *ratingcsv.Subject) (sub *subject, imported crdt.Slot, err error) {
	sub = p.r.subjects[rows.Name]
	if sub.isRemoved() {
		return nil, imported, rejectLine(http.StatusGone, rows.Line, "%.64q was removed by an operator; delete its rows", rows.Name)
	}
	if sub == nil {
		sub = new(subject)
		if rows.Votes != nil || rows.Up+rows.Down > 0 {
			p.subjects++
			p.bytes += subjectBytes(len(rows.Name))
		}
		if p.r.rated()+p.subjects > p.r.bounds.subjects {
			return nil, imported, rejectLine(http.StatusInsufficientStorage, rows.Line,
				"no room for %.64q; a cluster holds %d subjects", rows.Name, p.r.bounds.subjects)
		}
	}
	if i := slices.IndexFunc(sub.Slots(), func(s crdt.Slot) bool { return s.SlotID == importSlot }); i >= 0 {
		imported = sub.Slots()[i]
	}
	return sub, imported, nil
}

func (p *importPlan) planTotals(row *ratingcsv.Subject) error {
	p.r.pages.RLock()
	defer p.r.pages.RUnlock()
	sub, imported, err := p.find(row)
	switch {
	case err != nil:
		return err
	case row.Up == imported.P && row.Down == imported.N:
		return nil
	case row.Up < imported.P || row.Down < imported.N:
		return rejectLine(http.StatusConflict, row.Line,
			"%.64q was imported earlier with %d up and %d down, and imported totals cannot be lowered", row.Name, imported.P, imported.N)
	case !p.add && sub.up+sub.down > imported.P+imported.N:
		return rejectLine(http.StatusConflict, row.Line, "%.64q has other votes (%d up, %d down), which would count twice if the file includes them, as an export of this cluster does; "+
			"if it does not, use --add (over HTTP, ?add=true)", row.Name, sub.up-imported.P, sub.down-imported.N)
	}
	if imported.P+imported.N == 0 {
		p.bytes += heapPerSlot
	}
	p.Changed++
	p.changes = append(p.changes, importChange{Subject: row})
	return nil
}

func (p *importPlan) planVotes(rows *ratingcsv.Subject) error {
	votes := p.distinctVotes(rows)
	p.r.pages.RLock()
	sub, imported, err := p.find(rows)
	p.r.pages.RUnlock()
	if err != nil {
		return err
	}
	kept, votesBefore := votes[:0], p.votes
	for _, v := range votes {
		p.r.pages.RLock()
		old, exists := sub.stored(v.registers)
		isFull := p.r.votes+p.votes >= p.r.bounds.votes || int64(sub.held)+p.votes-votesBefore >= int64(p.r.bounds.raters)
		p.r.pages.RUnlock()
		switch {
		case !exists && isFull:
			return rejectLine(http.StatusInsufficientStorage, int(v.line),
				"no room for this vote; a cluster holds %d votes, and %d on one subject", p.r.bounds.votes, p.r.bounds.raters)
		case !exists:
			p.votes++
		case old.Stamp() > lastImportStamp:
			p.Superseded++
			continue
		default: // even the same vote gets the new stamp, to win over an import that this node has missed
			p.stamp = max(p.stamp, old.Stamp()+1)
			v.normal = old.Rater
		}
		if !exists || old.Value() != int(v.value) {
			p.Changed++
		}
		kept = append(kept, v)
	}
	if len(kept) == 0 {
		return nil
	}
	if imported.P+imported.N > 0 && p.Warnings == nil {
		p.Warnings = []string{fmt.Sprintf("line %d: %.64q also has imported totals, and others may too; the votes count in addition to them",
			rows.Line, rows.Name)}
	}
	p.changes = append(p.changes, importChange{rows, kept})
	return nil
}

// distinctVotes returns the last vote of each rater of a subject, in the order of the file.
func (p *importPlan) distinctVotes(rows *ratingcsv.Subject) []importVote {
	votes := make([]importVote, 0, len(rows.Votes))
	seen := make(map[uint64]int32, len(rows.Votes)) // indices into votes
	for _, row := range rows.Votes {
		b := Ballot{Subject: rows.Name, Rater: row.Rater}
		at := b.registers(p.limit)
		i, repeated := seen[at.normal]
		if !repeated {
			seen[at.normal] = int32(len(votes))
			votes = append(votes, importVote{at, row.Line, row.Value})
			continue
		}
		if votes[i].value != row.Value {
			p.reversals.add(rows.Name, row.Line, votes[i].line)
		}
		votes[i].line, votes[i].value = row.Line, row.Value
	}
	return votes
}
