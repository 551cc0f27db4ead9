package strict

import (
	"context"
	"errors"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/strict/election"
)

// Gossip has usually delivered most of a peer's state, and each large call opens a TCP connection, which starts slowly. So a copy takes two
// steps: it fetches a summary in one packet, and then sends its own checksums for each part that differs. The peer responds with the items in the
// ranges that do not match. Afterwards all of the peer's state is in this node's journal, as this node may replace the voters that have it on their disks.

const (
	comparesSince = 5 // the gossip version from which nodes send only differences

	copyParts = 8       // that are fetched in parallel
	rangeSize = 16      // items that share a checksum
	maxRanges = 1 << 16 // in one request

	maxCopyPause = 4 * time.Second
	pageTimeout  = 5 * time.Second
	pageSize     = gossip.MaxCall - 64
	minPageSize  = pageSize / 64 // on a link that is too slow for larger ones
)

var errSameName = errors.New("strict: more keys have the same hash than fit into a page")

// copier is one attempt to copy from a peer.
type copier struct {
	*Service
	election.Copy
	steps   int   // Service.mu guards it
	horizon int64 // the peer's
}

func (s *Service) startCopies(ctx context.Context) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, c := range s.election.Copies() {
		if !s.copying[c.From] {
			s.startCopy(ctx, c, func(e *election.Node) { e.Copied(time.Now(), c) })
		}
	}
}

// startCopy copies from a peer, and calls done if that succeeds. Caller holds mu.
func (s *Service) startCopy(ctx context.Context, c election.Copy, done func(*election.Node)) {
	s.copying[c.From] = s.spawn(func() {
		attempt := &copier{Service: s, Copy: c}
		err := attempt.run(ctx)
		if err != nil {
			s.Log.Debug("cannot copy the state of strict limits", "err", err)
			attempt.backOff(ctx)
		} else {
			s.records().RaiseHorizon(attempt.horizon)
		}
		s.update(func(e *election.Node) {
			if delete(s.copying, c.From); err == nil {
				s.copyPause = 0
				done(e)
			}
		})
	})
}

func (c *copier) run(ctx context.Context) error {
	switch m, _ := c.member(c.From); {
	case c.From == c.self:
		return c.journalAll(ctx, c.advance)
	case m.Version < comparesSince:
		c.horizon = c.Limiter.Now().Unix()
		return c.fetchAll(ctx)
	}
	if err := c.fetchDifferences(ctx); !errors.Is(err, errSameName) {
		return err
	}
	return c.fetchAll(ctx)
}

// backOff delays the next attempt after one that has cost both nodes a walk over their state, and this one room in its journal.
func (c *copier) backOff(ctx context.Context) {
	if c.steps == 0 {
		return
	}
	c.mu.Lock()
	c.copyPause = min(max(2*c.copyPause, tickEvery), maxCopyPause)
	pause := c.copyPause
	c.mu.Unlock()
	select {
	case <-time.After(pause):
	case <-ctx.Done():
	}
}

// advance keeps a takeover from being abandoned.
func (c *copier) advance() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.steps++
	c.election.Advanced(time.Now(), c.Copy, c.steps)
}

func (c *copier) request(ctx context.Context, method gossip.Method, request []byte) ([]byte, error) {
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	return c.call(ctx, c.From, method, request)
}

// keep merges and journals a page.
func (c *copier) keep(ctx context.Context, page state) error {
	if err := c.store(page); err != nil {
		return err
	}
	c.advance()
	ctx, cancel := context.WithTimeout(ctx, pageTimeout)
	defer cancel()
	return c.journal(page)(ctx)
}

func (c *copier) fetchDifferences(ctx context.Context) error {
	response, err := c.request(ctx, methodSummary, nil)
	if err != nil {
		return err
	}
	o, err := decodeOverview(response)
	if err != nil {
		return err
	}
	theirs := o.summary
	c.horizon = int64(o.horizon)
	c.advance()
	own := c.index(time.Second) // what an older one lacks is only fetched in vain
	var reservations [copyParts][][]byte
	g, parts := errgroup.WithContext(ctx)
	for part := range uint64(copyParts) {
		if theirs[part] == own.summary[part] || theirs[part].count == 0 {
			continue
		}
		g.Go(func() (err error) {
			ranges := int(min(1+theirs[part].count/rangeSize, maxRanges))
			reservations[part], err = c.fetchPart(parts, comparison{part: part, size: pageSize / 4, sums: own.sums(part, ranges)})
			return err
		})
	}
	g.Go(func() error { return c.journalMatching(parts, own) })
	if err := g.Wait(); err != nil {
		return err
	}
	for _, batch := range slices.Concat(reservations[:]...) {
		if err := c.keep(ctx, state{reservations: batch}); err != nil {
			return err
		}
	}
	return nil
}

// journalMatching journals what the peer need not send, once for all copies that share an index.
func (c *copier) journalMatching(ctx context.Context, own *index) (err error) {
	if done := <-own.journaled; !done {
		err = c.journalAll(ctx, c.advance)
	}
	own.journaled <- err == nil
	return err
}

// fetchPart keeps the differing buckets of a part. It returns the reservations, which must not be merged before their buckets in other parts.
func (c *copier) fetchPart(ctx context.Context, next comparison) (reservations [][]byte, err error) {
	for {
		began := time.Now()
		response, err := c.request(ctx, methodDifferences, next.encode())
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
		if err == nil && !page.pending.isEmpty() {
			err = c.keep(ctx, page.pending)
		}
		if err == nil {
			err = c.keep(ctx, state{buckets: page.state.buckets})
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

func (s *Service) answerSummary([]byte) ([]byte, error) {
	if !s.Limiter.CaughtUp() {
		return nil, errStarting
	}
	o := overview{s.index(0).summary, uint64(s.records().Horizon())}
	return o.encode(), nil
}

func (s *Service) answerDifferences(request []byte) ([]byte, error) {
	c, err := decodeComparison(request)
	if err != nil {
		return nil, err
	}
	items := s.index(keepIndex).differing(&c) // it is at least as new as the caller's summary
	var buckets, reservations []uint32
	for _, it := range items {
		if it.name&reservationBit == 0 {
			buckets = append(buckets, it.id)
		} else {
			reservations = append(reservations, it.id)
		}
	}
	var page differences
	var packed, more int
	s.Reservations.Lock()
	defer s.Reservations.Unlock()
	page.pending.buckets, page.pending.reservations = s.records().PackPending()
	c.size = min(c.size, uint64(max(minPageSize, pageSize-len(page.pending.buckets)-len(page.pending.reservations))))
	page.state.buckets, packed = s.Limiter.Buckets().Pack(nil, buckets, int(c.size))
	// A batch has at least one item, whatever its size, so it needs room for the largest one.
	if room := int(c.size) - len(page.state.buckets); packed == len(buckets) && (packed == 0 || room >= minPageSize) {
		page.state.reservations, more = s.Reservations.Items().Pack(nil, reservations, room)
	}
	if packed += more; packed < len(items) {
		page.cursor = items[packed].name
	}
	return page.encode(), nil
}
