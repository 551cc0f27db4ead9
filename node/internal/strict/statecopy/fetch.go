package statecopy

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/peerapi"
)

// attempt is one call of Copy or Merge.
type attempt struct {
	*Copier
	from     gossip.Member
	journals bool
}

func (a *attempt) request(ctx context.Context, method gossip.Method, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	return a.Call(ctx, a.from, method, request)
}

func (a *attempt) fetchOverview(ctx context.Context) (overview, error) {
	response, err := a.request(ctx, peerapi.MethodCopySummary, nil)
	if err != nil {
		return overview{}, err
	}
	return decodeOverview(response)
}

func (a *attempt) fetch(ctx context.Context, o overview) error {
	err := a.fetchDifferences(ctx, o.summary)
	if errors.Is(err, errSameName) {
		err = a.fetchAll(ctx)
	}
	if err == nil {
		err = a.fetchTopUps(ctx)
	}
	if err != nil || !a.journals {
		return err
	}
	return a.Journal.Sync(ctx)
}

// keep merges a page into this node's state, and writes it to the journal if the attempt journals.
func (a *attempt) keep(ctx context.Context, page state) error {
	_, err := a.Reservations.MergeLogged(page.buckets, page.reservations)
	if err != nil || !a.journals {
		return err
	}
	return a.journal(ctx, page.batches()...)
}

func (a *attempt) fetchDifferences(ctx context.Context, theirs summary) error {
	own := a.index(time.Second) // a slightly stale index is safe: it only causes some items to be fetched unnecessarily
	var reservations [copyParts][][]byte
	g, parts := errgroup.WithContext(ctx)
	for part := range uint64(copyParts) {
		if theirs[part] == own.summary[part] || theirs[part].count == 0 {
			continue
		}
		g.Go(func() (err error) {
			ranges := int(min(1+theirs[part].count/rangeSize, maxRanges))
			reservations[part], err = a.fetchPart(parts, comparison{part: part, size: pageSize / 4, sums: own.sums(part, ranges)})
			return err
		})
	}
	if a.journals {
		g.Go(func() error { return a.journalMatching(parts, own) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	for _, batch := range slices.Concat(reservations[:]...) {
		if err := a.keep(ctx, state{reservations: batch}); err != nil {
			return err
		}
	}
	return nil
}

// journalMatching writes this node's own state to the journal. A copy must make all of the peer's
// state durable, but the peer does not send the items that this node already has in memory. Copies
// that share an index do this only once.
func (a *attempt) journalMatching(ctx context.Context, own *index) (err error) {
	if done := <-own.journaled; !done {
		err = a.journalAll(ctx)
	}
	own.journaled <- err == nil
	return err
}

// fetchPart fetches the differing items of one part, and merges the buckets. It returns the
// reservations instead of merging them, because their buckets may be in other parts and must be
// merged first.
func (a *attempt) fetchPart(ctx context.Context, next comparison) (reservations [][]byte, err error) {
	for {
		began := time.Now()
		response, err := a.request(ctx, peerapi.MethodCopyDifferences, next.encode())
		if errors.Is(err, context.DeadlineExceeded) && next.size > minPageSize {
			next.size = minPageSize
			continue
		}
		if err != nil {
			return nil, err
		}
		if time.Since(began) < pageTimeout/3 {
			next.size = min(2*next.size, pageSize)
		}
		page, err := decodeDifferences(response)
		if err == nil {
			err = a.keep(ctx, state{buckets: page.state.buckets})
		}
		if len(page.state.reservations) > 0 {
			reservations = append(reservations, page.state.reservations)
		}
		switch {
		case err != nil || page.cursor == 0:
			return reservations, err
		case page.cursor == next.cursor:
			return nil, errSameName
		}
		next.cursor = page.cursor
	}
}

// fetchAll copies all state without comparing checksums, so it also works if too many keys share a
// hash. It fetches the buckets before the reservations, so that for every refund in a copied
// bucket, the reservation that records the refund is copied too.
func (a *attempt) fetchAll(ctx context.Context) error {
	g, parts := errgroup.WithContext(ctx)
	for part := range uint64(copyParts) {
		g.Go(func() error { return a.fetchPages(parts, part) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return a.fetchPages(ctx, copyParts)
}

func (a *attempt) fetchPages(ctx context.Context, part uint64) error {
	for page := (copyPage{part: part}); ; {
		response, err := a.request(ctx, peerapi.MethodCopy, page.encode())
		if err == nil {
			page, err = decodeCopyPage(response)
		}
		if err == nil {
			err = a.keep(ctx, page.state)
		}
		page.state = state{}
		if err != nil || page.cursor == 0 {
			return err
		}
	}
}
