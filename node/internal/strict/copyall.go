package strict

import (
	"context"

	"golang.org/x/sync/errgroup"
)

// fetchAll copies everything, which also works with a node that is older than comparesSince. Buckets come first: a reservation that records a refund must not be
// missing if the refund is here.
func (c *copier) fetchAll(ctx context.Context) error {
	g, parts := errgroup.WithContext(ctx)
	for part := range uint64(copyParts) {
		g.Go(func() error { return c.fetchPages(parts, part) })
	}
	if err := g.Wait(); err != nil {
		return err
	}
	return c.fetchPages(ctx, copyParts)
}

func (c *copier) fetchPages(ctx context.Context, part uint64) error {
	for page := (copyPage{part: part}); ; {
		response, err := c.request(ctx, methodCopy, page.encode())
		if err == nil {
			page, err = decodeCopyPage(response)
		}
		if err == nil {
			err = c.keep(ctx, page.state)
		}
		if page.state = (state{}); err != nil || page.cursor == 0 {
			return err
		}
	}
}

func (s *Service) answerCopy(request []byte) ([]byte, error) {
	if !s.Limiter.CaughtUp() {
		return nil, errStarting
	}
	page, err := decodeCopyPage(request)
	if err != nil {
		return nil, err
	}
	var next uint32
	if page.part < copyParts {
		page.state.buckets, next = s.Limiter.PackStrict(int(page.part), copyParts, uint32(page.cursor), pageSize)
	} else {
		page.state.reservations, next = s.Reservations.PackStrict(uint32(page.cursor), pageSize)
	}
	page.cursor = uint64(next)
	return page.encode(), nil
}
