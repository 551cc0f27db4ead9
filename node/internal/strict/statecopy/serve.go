package statecopy

import (
	"errors"

	"github.com/openclaw/edge/gossip"
)

var errStarting = errors.New("strict: this node has not loaded its data yet")

func (c *Copier) whenLoaded(handler gossip.Handler) gossip.Handler {
	return func(request []byte) ([]byte, error) {
		if !c.Limiter.CaughtUp() {
			return nil, errStarting
		}
		return handler(request)
	}
}

func (c *Copier) answerSummary([]byte) ([]byte, error) {
	clock := c.Refill.SteadyClock().Proven()
	o := overview{summary: c.index(0).summary, horizon: uint64(c.Reservations.Horizon()), clock: clock}
	return o.encode(), nil
}

func (c *Copier) answerDifferences(request []byte) ([]byte, error) {
	asked, err := decodeComparison(request)
	if err != nil {
		return nil, err
	}
	items := c.index(keepIndex).differing(&asked) // the latest index is at least as new as the summary that the caller received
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
	c.Reservations.Lock()
	defer c.Reservations.Unlock()
	page.state.buckets, packed = c.Limiter.Buckets().Pack(nil, buckets, int(asked.size))
	// Pack always includes at least one item, whatever its size, so add reservations only if the
	// largest one would fit.
	if room := int(asked.size) - len(page.state.buckets); packed == len(buckets) && (packed == 0 || room >= minPageSize) {
		page.state.reservations, more = c.Reservations.Items().Pack(nil, reservations, room)
	}
	packed += more
	if packed < len(items) {
		page.cursor = items[packed].name
	}
	return page.encode(), nil
}

func (c *Copier) answerCopy(request []byte) ([]byte, error) {
	page, err := decodeCopyPage(request)
	if err != nil {
		return nil, err
	}
	var next uint32
	if page.part < copyParts {
		page.state.buckets, next = c.Limiter.PackStrict(int(page.part), copyParts, uint32(page.cursor), pageSize)
	} else {
		page.state.reservations, next = c.Reservations.PackStrict(uint32(page.cursor), pageSize)
	}
	page.cursor = uint64(next)
	return page.encode(), nil
}
