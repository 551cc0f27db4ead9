// Package dial resolves names and opens connections for KV, Redis, peers, webhooks, key sets and
// the Go client.
//
// A resolver whose first server is dead needs 5 s for each name, which is longer than many calls may
// take. So a lookup outlives its caller, and while one is slow, the previous result is used. A
// changed record is followed at once if the resolver is quick, and otherwise one lookup later.
package dial

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"sync"
	"syscall"
	"time"
)

const (
	LookupTimeout = 20 * time.Second // long enough for a resolver to give up on its first servers

	slowLookup     = 250 * time.Millisecond
	connectTimeout = 3 * time.Second        // for one address, so that one SYN may be lost
	nextAddress    = 100 * time.Millisecond // how long an address is tried alone; the minimum of RFC 8305
	maxNames       = 1024
)

// Dialer remembers the last lookup of each name. The zero value is ready to use, and it is safe for
// concurrent use.
type Dialer struct {
	Timeout time.Duration // to connect to one address; 0 means 3 s

	// If not nil, these replace net.Resolver.LookupNetIP and net.Dialer.DialContext.
	Resolve func(ctx context.Context, network, host string) ([]netip.Addr, error)
	Connect func(ctx context.Context, network, address string) (net.Conn, error)

	mu     sync.Mutex
	newest map[string]*lookup    // by host
	worked map[string]netip.Addr // by host, the address of the last connection
}

// lookup is one call of the resolver. Its result is valid once done is closed.
type lookup struct {
	result
	done     chan struct{}
	slowAt   time.Time
	previous result // empty for the first lookup of a name
}

type result struct {
	addrs []netip.Addr
	err   error
}

// Lookup returns the addresses of a host, which the caller must not change. An outage of DNS keeps
// the last ones, but a name that no longer exists has none.
func (d *Dialer) Lookup(ctx context.Context, host string) ([]netip.Addr, error) {
	if ip, err := netip.ParseAddr(host); err == nil {
		return []netip.Addr{ip}, nil
	}
	l := d.joinLookup(host)
	var slow <-chan time.Time
	if l.previous.addrs != nil || l.previous.err != nil {
		slow = time.After(time.Until(l.slowAt))
	}
	select {
	case <-l.done:
		return l.addrs, l.err
	case <-slow:
		return l.previous.addrs, l.previous.err
	case <-ctx.Done():
		return nil, &net.DNSError{Err: "no response from the name servers yet", Name: host, IsTimeout: true, UnwrapErr: ctx.Err()}
	}
}

// joinLookup returns the running lookup of a host, and starts one if there is none.
func (d *Dialer) joinLookup(host string) *lookup {
	d.mu.Lock()
	defer d.mu.Unlock()
	l := &lookup{done: make(chan struct{}), slowAt: time.Now().Add(slowLookup)}
	if last := d.newest[host]; last != nil {
		select {
		case <-last.done:
			l.previous = last.result
		default:
			return last
		}
	}
	if d.newest == nil || len(d.newest) >= maxNames {
		d.newest, d.worked = map[string]*lookup{}, map[string]netip.Addr{}
	}
	d.newest[host] = l
	go d.run(l, host)
	return l
}

func (d *Dialer) run(l *lookup, host string) {
	defer close(l.done)
	ctx, cancel := context.WithTimeout(context.Background(), LookupTimeout)
	defer cancel()
	resolve := d.Resolve
	if resolve == nil {
		resolve = net.DefaultResolver.LookupNetIP
	}
	l.addrs, l.err = resolve(ctx, "ip", host)
	if l.err != nil {
		l.err = cmp.Or(fileError(), l.err)
	}
	dns, ok := errors.AsType[*net.DNSError](l.err)
	isGone := ok && dns.IsNotFound
	if l.err != nil && !isGone && l.previous.addrs != nil {
		l.result = l.previous
	}
}

// fileError returns an error if the process has no free file. The resolver then says that a name
// does not exist.
func fileError() error {
	f, err := os.Open(os.DevNull)
	if errors.Is(err, syscall.EMFILE) || errors.Is(err, syscall.ENFILE) {
		return errors.Unwrap(err)
	}
	f.Close()
	return nil
}

// DialContext is like the method of net.Dialer, for TCP.
func (d *Dialer) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" { // package net knows what these mean
		return d.connect(ctx, network, address)
	}
	addrs, err := d.Lookup(ctx, host)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	if len(addrs) == 1 {
		return d.connect(ctx, network, net.JoinHostPort(addrs[0].Unmap().String(), port))
	}
	d.mu.Lock()
	if i := slices.Index(addrs, d.worked[host]); i > 0 {
		addrs = slices.Concat(addrs[i:], addrs[:i])
	}
	d.mu.Unlock()
	winner := d.race(ctx, network, addrs, port)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.worked[host] = winner.addr
	return winner.conn, winner.err
}

type attempt struct {
	addr netip.Addr
	conn net.Conn
	err  error
}

// race returns the first attempt that succeeds, or else the first that fails. It tries the next
// address when one fails or is slow, because a firewall may drop IPv6.
func (d *Dialer) race(ctx context.Context, network string, addrs []netip.Addr, port string) (best attempt) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results := make(chan attempt)
	for running := 0; running > 0 || len(addrs) > 0; {
		var next <-chan time.Time
		if len(addrs) > 0 {
			go func(a attempt) {
				a.conn, a.err = d.connect(ctx, network, net.JoinHostPort(a.addr.Unmap().String(), port))
				results <- a
			}(attempt{addr: addrs[0]})
			running++
			addrs = addrs[1:]
			next = time.After(nextAddress)
		}
		select {
		case <-next:
		case a := <-results:
			running--
			switch {
			case a.err == nil && best.conn != nil:
				a.conn.Close()
			case a.err == nil:
				best, addrs = a, nil
				cancel()
			case best.conn == nil && best.err == nil:
				best.err = a.err
			}
		}
	}
	return best
}

func (d *Dialer) connect(ctx context.Context, network, address string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, cmp.Or(d.Timeout, connectTimeout))
	defer cancel()
	if d.Connect != nil {
		return d.Connect(ctx, network, address)
	}
	return new(net.Dialer).DialContext(ctx, network, address)
}

// Transport returns an HTTP transport that uses d, and the proxy of the environment. It is no copy
// of http.DefaultTransport, which a program may have replaced.
func (d *Dialer) Transport() *http.Transport {
	return &http.Transport{Proxy: http.ProxyFromEnvironment, DialContext: d.DialContext, TLSHandshakeTimeout: 10 * time.Second, ForceAttemptHTTP2: true}
}
