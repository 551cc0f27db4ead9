package account

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/plan/ledger"
)

// An account has one block, and one override for each limit, so a temporary value that replaced a
// lasting one would end it. The node therefore fetches the account from a majority, which has every
// confirmed write, and compares the two. A write that it has not seen must win too, so the
// temporary value is dated before the fetch, or right after the value that it replaces if no
// majority has responded. See ledger.Update.Seen.

// expirySlack is how much earlier a value may end than the one that it replaces. A repeat can reach
// a node whose clock is behind, and exports drop the fractions of a second.
const expirySlack = time.Second

// seenNothing is the ledger.Update.Seen of a node that has not heard from a majority.
const seenNothing crdt.Stamp = 1

var errNotCompared = &api.Refusal{Status: http.StatusServiceUnavailable, Again: true,
	Detail: "the change is in effect, but no majority of the voters has said whether the customer has a longer block or override; repeat the request"}

// yields reports whether c sets a temporary value that must not replace one that lasts longer.
func (c *Change) yields() bool {
	isTemporary := c.Expiry != Expiry{}
	for _, o := range c.Overrides {
		isTemporary = isTemporary || o != nil && o.Expiry != Expiry{}
	}
	return isTemporary && !c.Replace
}

// fetchAccounts merges the peers' copies of the accounts whose changes yield. It returns the
// ledger.Update.Seen for those changes.
func (s *Service) fetchAccounts(ctx context.Context, changes []Change) crdt.Stamp {
	var whos []ledger.Who
	for i := range changes {
		c := &changes[i]
		if !c.yields() {
			continue
		}
		values, _, _ := Entries(s, c) // Service.apply reports the error
		for _, value := range values {
			whos = append(whos, ledger.WhoIs(c.Key, value))
		}
	}
	began := s.Limiter.Now().Add(-clockMargin)
	if len(whos) > 0 && s.Fetch != nil && !s.Fetch(ctx, whos) {
		return seenNothing
	}
	return crdt.StampAt(began)
}

// keepLonger dates the updates of a change that yields, and applies yieldTo to each.
func (s *Service) keepLonger(updates []ledger.Update, seen crdt.Stamp) error {
	for i := range updates {
		u := &updates[i]
		u.Seen = seen
		if err := yieldTo(new(s.Customers.Account(u.Key, u.Value)), u); err != nil {
			return err
		}
	}
	return nil
}

// yieldTo returns a 409 error if u would replace an override of a with one that ends earlier. If u
// would do that to the block, yieldTo makes u write the existing block again, which may not have
// reached a majority yet.
func yieldTo(a *ledger.Account, u *ledger.Update) error {
	for _, o := range u.Overrides {
		if old := a.Override(o.Limit); old.IsSet() && endsEarlier(o.Until, old.Until) {
			return errWouldEnd("override of "+o.Limit, old.Until)
		}
	}
	if a.Block.Value == "" || !endsEarlier(u.Terms.Until, a.Block.Until) {
		return nil
	}
	if u.Terms.Network && !a.Block.Network { // the existing block covers less
		return errWouldEnd("block", a.Block.Until)
	}
	u.Block = new(a.Block.Value)
	u.Terms = a.Block.Terms
	u.KeepsBlock = true
	return nil
}

// endsEarlier compares two expiries, where 0 means never.
func endsEarlier(end, old crdt.Stamp) bool {
	return end != 0 && (old == 0 || old.Time().Sub(end.Time()) > expirySlack)
}

func errWouldEnd(what string, until crdt.Stamp) error {
	lasts := "is permanent"
	if until != 0 {
		lasts = "lasts until " + until.Time().UTC().Format(time.RFC3339)
	}
	return &api.Refusal{Status: http.StatusConflict, Code: api.CodeNotApplied, Detail: fmt.Sprintf(
		"the customer's %s %s, and would not return after this shorter one, so nothing was changed; to replace it anyway, add replace=true, or --replace to the command", what, lasts)}
}
