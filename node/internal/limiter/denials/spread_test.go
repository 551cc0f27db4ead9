package denials

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/node/api"
	"github.com/openclaw/edge/node/internal/limit"
	"github.com/openclaw/edge/testnet/seeds"
)

func TestOnlyDenialsOfManyKeysAreSpread(t *testing.T) {
	seeds.Run(t, 10, func(t *testing.T, seed uint64) {
		random := rand.New(rand.NewPCG(seed, 0))
		table, ordinary, ban := NewTable(time.Now()), new(limit.Limit), new(limit.Limit)
		ban.Name, ban.CountWhen = "ban", new(crdt.CountWhen)
		send := func(d Denial, prefix string, keys, each int) {
			for i := range keys * each {
				d.Key = fmt.Sprint(prefix, i%keys)
				table.Record(&d, Request{})
			}
		}
		limited := Denial{Limit: ordinary, Reason: api.ReasonRateLimited}
		flooders := 1 + random.IntN(floodingRows)
		for range 20 {
			send(limited, "flooder", flooders, 100+random.IntN(100))
			send(Denial{Limit: ban, Reason: api.ReasonRateLimited}, "banned", 30, 2)
			send(Denial{Limit: ordinary, Reason: api.ReasonRateLimited, Locked: true}, "locked", 20, 2)
			send(Denial{Limit: ordinary, Reason: api.ReasonBlocked}, "blocked", random.IntN(50), 2)
			send(Denial{Limit: ordinary, Reason: api.ReasonUndecided}, "undecided", random.IntN(50), 2)
			send(Denial{Limit: ordinary, Reason: api.ReasonRateLimited, Shadow: true}, "shadow", random.IntN(50), 2)
			table.countSpread()
		}
		if got := table.spread[byLimit].Load(); got != 0 {
			t.Fatalf("%d denials of floods, bans and blocks are counted", got)
		}
		if got := table.spread[byBan].Load(); got != 20*2*(30+20-floodingRows) {
			t.Errorf("%d denials of bans and lockouts are counted", got)
		}
		visitors := 20 + random.IntN(3*maxRows) // often more than the table holds
		send(limited, "visitor", visitors, 1)
		table.countSpread()
		table.countSpread()
		if got := int(table.spread[byLimit].Load()); got > visitors || got < visitors-floodingRows {
			t.Errorf("%d of %d visitors are counted", got, visitors)
		}
	})
}

func TestVisitorsThatComeOneByOneAreSpread(t *testing.T) {
	for _, requests := range []int{1, 5, 100} {
		table := NewTable(time.Now())
		for visitor := range 100 {
			for range requests {
				deny(table, fmt.Sprint(visitor, "-"), 1)
			}
			table.countSpread()
		}
		if got := int(table.spread[byLimit].Load()); got != (100-floodingRows)*requests {
			t.Errorf("of 100 visitors with %d denials each, %d denials are counted", requests, got)
		}
	}
}
