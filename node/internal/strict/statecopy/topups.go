package statecopy

import (
	"context"

	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/plan"
)

const (
	firstTopUp    = 2 << (plan.ItemBits - 2) // top-ups are the third and last kind of item in plan.Records
	topUpsPerPage = 4096
)

// packTopUps returns the page of top-ups that starts at cursor. It includes the top-ups of ordinary
// quotas, because two nodes may disagree on which quotas are strict.
func (c *Copier) packTopUps(cursor uint32) topUpPage {
	records := c.Customers.Records()
	items, next := records.Scan(max(cursor, firstTopUp), nil, topUpsPerPage)
	batch, packed := records.Pack(nil, items, durable.MaxBatch)
	if packed < len(items) {
		next = items[packed]
	}
	return topUpPage{next, batch}
}

func (p *topUpPage) batches() []durable.Batch {
	if len(p.batch) == 0 {
		return nil
	}
	return []durable.Batch{{Kind: account.RecordsKind, Data: p.batch}}
}

func (c *Copier) answerTopUps(request []byte) ([]byte, error) {
	page, err := decodeTopUpPage(request)
	if err != nil {
		return nil, err
	}
	page = c.packTopUps(page.cursor)
	return page.encode(), nil
}

func (a *attempt) fetchTopUps(ctx context.Context) error {
	for next := (topUpPage{}); ; {
		response, err := a.request(ctx, peerapi.MethodCopyTopUps, next.encode())
		if err != nil {
			return err
		}
		page, err := decodeTopUpPage(response)
		if err == nil && len(page.batch) > 0 {
			err = a.Customers.Records().Join(page.batch, func(uint32) {})
		}
		if err == nil && a.journals {
			err = a.journal(ctx, page.batches()...)
		}
		if err != nil || page.cursor == 0 {
			return err
		}
		next.cursor = page.cursor
	}
}
