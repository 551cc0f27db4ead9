package statecopy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
	"github.com/openclaw/edge/node/internal/account"
	"github.com/openclaw/edge/node/internal/clock/refill"
	"github.com/openclaw/edge/node/internal/durable"
	"github.com/openclaw/edge/node/internal/limiter"
	"github.com/openclaw/edge/node/internal/peerapi"
	"github.com/openclaw/edge/node/internal/plan"
	"github.com/openclaw/edge/node/internal/plan/ledger"
	"github.com/openclaw/edge/node/internal/replica"
	"github.com/openclaw/edge/node/internal/reserve"
)

type testNode struct {
	*Copier
	t     *testing.T
	dir   string
	files *durable.Journal
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func newNode(t *testing.T, dir string) *testNode {
	log, clock := slog.New(slog.DiscardHandler), refill.New(refill.Config{Lease: time.Second})
	view := func() *gossip.View { return new(gossip.View) }
	rate, _ := crdt.ParseRate("1/h")
	ten := crdt.Definition{Name: "ten", Capacity: 10 * crdt.Token, Rate: rate, MaxBuckets: 10000, Strict: true}
	l, err := limiter.New(limiter.Config{Writer: 2, Refill: clock, View: view, Logger: log, Limits: []crdt.Definition{ten}})
	must(t, err)
	r := reserve.New(reserve.Config{Node: "a", Writer: 2, Takes: l, Refill: clock, View: view, Settled: l.CaughtUp, Wall: time.Now})
	customers := plan.New(plan.Config{Now: time.Now, Local: clock.Local.Load, Logger: log})
	files := durable.NewJournal(dir, log)
	journal := durable.New(durable.Config{Journal: files, Refill: clock, Wall: time.Now, Logger: log, Kinds: []replica.Kind{
		{ID: account.BucketsKind, Collection: l.Buckets()},
		{ID: account.ReservationsKind, Collection: r.Items()},
		{ID: account.RecordsKind, Collection: customers.Records()},
	}})
	journal.Open()
	t.Cleanup(files.Close)
	return &testNode{New(Config{Limiter: l, Reservations: r, Customers: customers, Refill: clock, Journal: journal}), t, dir, files}
}

// afterPowerFailure returns a node that has only what this one has synced.
func (s *testNode) afterPowerFailure() *testNode {
	dir := s.t.TempDir()
	for name, size := range s.files.Synced() {
		b, err := os.ReadFile(filepath.Join(s.dir, name))
		must(s.t, err)
		must(s.t, os.WriteFile(filepath.Join(dir, name), b[:size], 0o600))
	}
	return newNode(s.t, dir)
}

// copyOver copies the state of from, checks that both nodes then have the same state, and returns
// the number of bytes transferred. Responses larger than most bytes are lost.
func (s *testNode) copyOver(from *testNode, most int) int64 {
	s.t.Helper()
	var sent atomic.Int64
	s.Call = func(ctx context.Context, _ gossip.Member, method gossip.Method, request []byte) ([]byte, error) {
		response, err := from.Handlers()[method](request)
		sent.Add(int64(len(request) + len(response)))
		if len(response) > most {
			<-ctx.Done()
			return nil, ctx.Err()
		}
		return response, err
	}
	must(s.t, s.Copy(s.t.Context(), gossip.Member{}))
	if got, want := s.index(0).summary, from.index(0).summary; got != want {
		s.t.Errorf("the copy has %v, want %v", got, want)
	}
	return sent.Load()
}

func (s *testNode) asks(key int) []limiter.Ask {
	return []limiter.Ask{{Key: fmt.Sprint("customer-", key), Decision: limiter.Decision{Limit: s.Limiter.Find("ten"), Cost: 1}}}
}

// withReservations returns a node that has the given number of buckets, each with a reservation.
func withReservations(t *testing.T, keys int) *testNode {
	s := newNode(t, t.TempDir())
	s.Limiter.Begin()
	for key := range keys {
		if out, _, err := s.Reservations.ReserveHere("", s.asks(key), time.Hour); err != nil || out.ID == "" {
			t.Fatal("no reservation: ", err)
		}
	}
	return s
}

func TestACopySendsOnlyDifferences(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := withReservations(t, 5000), withReservations(t, 0)
		whole := to.copyOver(from, gossip.MaxCall)
		if sent := to.copyOver(from, gossip.MaxCall); sent > 120 {
			t.Errorf("%d bytes for equal states", sent)
		}
		from.Limiter.DrawHere(from.asks(1))
		from.Limiter.GiveBackHere(limiter.OpReset, from.asks(2))
		if sent := to.copyOver(from, gossip.MaxCall); sent > whole/50 {
			t.Errorf("%d of %d bytes for two changes", sent, whole)
		}
		for key, want := range []crdt.Milli{1, 2, 0} {
			if b := to.Limiter.LookAt(to.Limiter.Find("ten"), to.asks(key)[0].Key); b.Used != want*crdt.Token {
				t.Errorf("key %d has used %v, want %d tokens", key, b.Used, want)
			}
		}
	})
}

func TestACopyFetchesEverythingIfAPageCannotAdvance(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := withReservations(t, 50), withReservations(t, 0)
		to.Call = func(_ context.Context, _ gossip.Member, method gossip.Method, request []byte) ([]byte, error) {
			if method == peerapi.MethodCopyDifferences {
				return (&differences{cursor: 1}).encode(), nil
			}
			return from.Handlers()[method](request)
		}
		must(t, to.Copy(t.Context(), gossip.Member{}))
		if to.index(0).summary != from.index(0).summary {
			t.Error("buckets or records are missing")
		}
	})
}

func TestACopyUsesSmallerPagesOnASlowLink(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		withReservations(t, 0).copyOver(withReservations(t, 8000), minPageSize+64)
	})
}

func TestACopyIsCompleteAndSynced(t *testing.T) {
	for _, gossiped := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const topUps = topUpsPerPage + 10
			from, to := withReservations(t, 50), withReservations(t, 0)
			var packer ledger.Packer
			for i := range topUps {
				name := ledger.GrantName{Limit: "credits", Key: fmt.Sprint(i), ID: strings.Repeat("p", 60)}
				packer.Add(&ledger.Grant{GrantName: name, Amount: crdt.Token, At: crdt.StampAt(time.Now()), Until: time.Now().Unix() + 3600}, 1<<30)
			}
			must(t, from.Customers.Records().Join(packer.Take(nil), func(uint32) {}))
			from.Reservations.RaiseHorizon(1234)
			from.Refill.SetSteady(5678)
			if gossiped {
				buckets, _ := from.Limiter.PackStrict(0, 1, 0, pageSize)
				records, _ := from.Reservations.PackStrict(0, pageSize)
				_, err := to.Reservations.MergeLogged(buckets, records)
				must(t, err)
			}
			to.copyOver(from, gossip.MaxCall)

			next := to.afterPowerFailure()
			next.RaiseClocks(to.Clocks())
			if next.index(0).summary != from.index(0).summary {
				t.Errorf("gossiped: %v: buckets or records are missing", gossiped)
			}
			if items, _ := next.Customers.Records().Scan(0, nil, 2*topUps); len(items) != topUps {
				t.Errorf("%d of %d top-ups", len(items), topUps)
			}
			if next.Reservations.Horizon() != 1234 || next.Refill.SteadyNow() != 5678 {
				t.Errorf("horizon %d, clock %d", next.Reservations.Horizon(), next.Refill.SteadyNow())
			}
		})
	}
}

func TestMergeLeavesTheJournalToSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := withReservations(t, 50), withReservations(t, 0)
		var packer ledger.Packer
		name := ledger.GrantName{Limit: "credits", Key: "alice", ID: "payment"}
		packer.Add(&ledger.Grant{GrantName: name, Amount: crdt.Token, At: crdt.StampAt(time.Now()), Until: time.Now().Unix() + 3600}, 1<<30)
		must(t, from.Customers.Records().Join(packer.Take(nil), func(uint32) {}))
		to.Call = func(_ context.Context, _ gossip.Member, method gossip.Method, request []byte) ([]byte, error) {
			return from.Handlers()[method](request)
		}
		must(t, to.Merge(t.Context(), gossip.Member{}))
		if files := to.files.Synced(); len(files) > 0 {
			t.Errorf("the journal has the files %v", files)
		}
		must(t, to.Sync(t.Context()))
		next := to.afterPowerFailure()
		topUps, _ := next.Customers.Records().Scan(0, nil, 2)
		if next.index(0).summary != from.index(0).summary || len(topUps) != 1 {
			t.Error("buckets, records or top-ups are missing")
		}
	})
}

func TestSyncSavesOwnState(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := withReservations(t, 50)
		must(t, s.Sync(t.Context()))
		if s.afterPowerFailure().index(0).summary != s.index(0).summary {
			t.Error("buckets or records are missing")
		}
	})
}

func TestACopyThatKeepsFailingBacksOff(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		from, to := withReservations(t, 10), withReservations(t, 0)
		to.Call = func(_ context.Context, _ gossip.Member, method gossip.Method, request []byte) ([]byte, error) {
			if method != peerapi.MethodCopySummary {
				return nil, errors.New("connection refused")
			}
			return from.answerSummary(request)
		}
		copies := 0
		for began := time.Now(); time.Since(began) < time.Minute; copies++ {
			to.Copy(t.Context(), gossip.Member{})
			time.Sleep(minCopyPause)
		}
		if copies < 10 || copies > 30 {
			t.Errorf("%d attempts in a minute", copies)
		}
	})
}

func TestANodeThatHasNotLoadedItsDataIsNotCopied(t *testing.T) {
	for method, handler := range newNode(t, t.TempDir()).Handlers() {
		if _, err := handler(nil); !errors.Is(err, errStarting) {
			t.Errorf("method %d: %v", method, err)
		}
	}
}

func TestALargeBatchIsSplitForTheJournal(t *testing.T) {
	const count = 3000
	var packer crdt.Packer
	d, key := crdt.Definition{Name: "l", Capacity: 5 * crdt.Token}, func(i int) string { return fmt.Sprint(i, strings.Repeat("k", 200)) }
	for i := range count {
		b := crdt.NewBucket(crdt.Instant(i))
		b.Charge(&d, crdt.Instant(i), crdt.Token, crdt.SlotID{Writer: 9, Serial: 1})
		packer.Add(&d, key(i), &b, 0, 1<<30)
	}
	i := 0
	for _, part := range split(packer.Take(nil), splitBuckets) {
		var u crdt.Unpacker
		if err := u.Open(part); err != nil || len(part) > durable.MaxBatch {
			t.Fatalf("a part of %d bytes: %v", len(part), err)
		}
		for e, _ := u.Next(); e != nil; e, _ = u.Next() {
			if string(e.Key) != key(i) || e.Bucket.Used() != crdt.Token || e.Bucket.Mark != crdt.Instant(i) {
				t.Fatalf("bucket %d is %+v", i, e)
			}
			i++
		}
	}
	if i != count {
		t.Errorf("%d of %d buckets", i, count)
	}
}
