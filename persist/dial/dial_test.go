package dial

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/edge/testnet/seeds"
)

// world is a name server, and a network in which one address of the name works.
type world struct {
	mu             sync.Mutex
	works          netip.Addr
	dropped        int // addresses before it
	dnsDelay, rtt  time.Duration
	dnsErr         error
	opened, closed int
}

type conn struct {
	net.Conn
	to string
	w  *world
}

func (c conn) Close() error { c.w.edit(func() { c.w.closed++ }); return nil }

func (w *world) edit(change func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	change()
}

func (w *world) resolve(context.Context, string, string) (addrs []netip.Addr, err error) {
	time.Sleep(w.dnsDelay)
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.dnsErr != nil {
		return nil, w.dnsErr
	}
	for i := range w.dropped {
		addrs = append(addrs, netip.AddrFrom16([16]byte{0xfd, 15: byte(i)}))
	}
	return append(addrs, w.works, w.works), nil
}

func (w *world) connect(ctx context.Context, _, address string) (net.Conn, error) {
	if netip.MustParseAddrPort(address).Addr() != w.works {
		<-ctx.Done()
		return nil, ctx.Err()
	}
	time.Sleep(w.rtt) // it succeeds even if another attempt has won
	w.edit(func() { w.opened++ })
	return conn{to: address, w: w}, nil
}

func TestANameIsReachedAndFollowedByCallsThatAreShorterThanALookup(t *testing.T) {
	seeds.Run(t, 500, func(t *testing.T, seed uint64) {
		synctest.Test(t, func(t *testing.T) {
			r := rand.New(rand.NewPCG(seed, 0))
			delays := []time.Duration{0, 30 * time.Millisecond, time.Second, 5 * time.Second, 15 * time.Second}
			w := &world{works: netip.MustParseAddr("10.0.0.1"), dropped: r.IntN(3), dnsDelay: delays[r.IntN(len(delays))], rtt: time.Duration(r.IntN(401)) * time.Millisecond}
			d := &Dialer{Resolve: w.resolve, Connect: w.connect}
			call := func() error {
				defer time.Sleep(LookupTimeout)
				ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
				defer cancel()
				c, err := d.DialContext(ctx, "tcp", "store.example:1")
				if err == nil {
					c.Close()
				}
				return err
			}
			for step := range 10 {
				isChanged := step == 0 || r.IntN(2) == 0
				w.edit(func() {
					w.dnsErr = nil
					switch {
					case isChanged:
						w.works = w.works.Next()
					case r.IntN(2) == 0:
						w.dnsErr = &net.DNSError{IsTimeout: true}
					}
				})
				err := call()
				if isChanged && w.dnsDelay > slowLookup {
					err = call()
				}
				if err != nil || w.opened != w.closed {
					t.Fatalf("step %d: %v, in %+v", step, err, w)
				}
			}
			w.edit(func() { w.dnsErr = &net.DNSError{IsNotFound: true} })
			call()
			if err := call(); !errors.Is(err, w.dnsErr) {
				t.Errorf("a name that is gone gets %v", err)
			}
		})
	})
}
