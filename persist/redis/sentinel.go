package redis

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	goredis "github.com/redis/go-redis/v9"
)

// errNoMaster is wrapped by the error of a call for which no sentinel named the master. Nothing was
// sent to the master in that case.
var errNoMaster = errors.New("cannot get the master's address from Sentinel")

// sentinels finds the master of a Sentinel group. It asks before each pipeline, so nothing is
// written to a former master that still accepts writes. The failover client of go-redis is not
// used: it stays with a sentinel that hangs, and so misses the failover when a machine with both a
// master and a sentinel is lost.
type sentinels struct {
	opts    *goredis.UniversalOptions
	timeout time.Duration // for one sentinel

	mu     sync.Mutex      // guards the fields below
	addrs  []string        // the sentinels in the URL and their peers, in the order in which they are asked
	master *goredis.Client // nil until a sentinel has named it
	closed bool
}

// locate returns a client for the current master, or for the last known one if no sentinel names a
// master. If the parameter failed is not nil, it is the client of a master that has just failed.
// locate then asks all sentinels for a different master, because some sentinels may be cut off
// together with the failed one, and still name it.
func (s *sentinels) locate(ctx context.Context, failed goredis.UniversalClient) (*goredis.Client, error) {
	s.mu.Lock()
	addrs := slices.Clone(s.addrs)
	known := s.master
	closed := s.closed
	s.mu.Unlock()
	if closed {
		return nil, goredis.ErrClosed
	}
	var why error
	for _, addr := range addrs {
		master, peers, err := s.ask(ctx, addr)
		if err == nil && (known == nil || failed != known || master != known.Options().Addr) {
			s.setPeers(addr, peers)
			return s.use(master)
		}
		s.askLast(addr)
		if why == nil || isReply(err) { // a server's error reply is more informative than a connection error
			why = err
		}
		if ctx.Err() != nil || known != nil && failed == nil && isTimeout(err) {
			break // while the master works, a call waits for at most one sentinel that hangs
		}
	}
	if known == nil {
		return nil, fmt.Errorf("%w: %w", errNoMaster, why)
	}
	return known, nil
}

// ask returns the addresses of the master and of the other live sentinels, according to one sentinel.
func (s *sentinels) ask(ctx context.Context, addr string) (master string, peers []string, err error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	o := s.options(addr)
	o.OnConnect = s.login(s.opts.SentinelUsername, s.opts.SentinelPassword, 0)
	sentinel := goredis.NewSentinelClient(o)
	defer sentinel.Close()
	hostPort, err := sentinel.GetMasterAddrByName(ctx, s.opts.MasterName).Result()
	if err != nil {
		return "", nil, err
	}
	if len(hostPort) != 2 {
		return "", nil, fmt.Errorf("unexpected reply %q", hostPort)
	}
	for _, peer := range sentinel.Sentinels(ctx, s.opts.MasterName).Val() {
		if !strings.Contains(peer["flags"], "s_down") {
			peers = append(peers, net.JoinHostPort(peer["ip"], peer["port"]))
		}
	}
	return net.JoinHostPort(hostPort[0], hostPort[1]), peers, nil
}

// setPeers makes the sentinel at addr the first to ask, followed by the sentinels in the URL and
// its peers.
func (s *sentinels) setPeers(addr string, peers []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(peers) == 0 {
		peers = s.addrs // keep the known sentinels, as this one may be cut off from them
	}
	addrs := []string{addr}
	for _, other := range slices.Concat(s.opts.Addrs, peers) {
		if !slices.Contains(addrs, other) {
			addrs = append(addrs, other)
		}
	}
	s.addrs = addrs
}

func (s *sentinels) askLast(addr string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := slices.Index(s.addrs, addr); i >= 0 {
		s.addrs = append(slices.Delete(s.addrs, i, i+1), addr)
	}
}

// use returns the client of the master at addr, and closes that of a former master.
func (s *sentinels) use(addr string) (*goredis.Client, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch {
	case s.closed:
		return nil, goredis.ErrClosed
	case s.master != nil && s.master.Options().Addr == addr:
		return s.master, nil
	case s.master != nil:
		_ = s.master.Close() // calls that are under way fail, and are repeated on the new master
	}
	o := s.options(addr)
	o.OnConnect = s.login(s.opts.Username, s.opts.Password, s.opts.DB)
	s.master = goredis.NewClient(o)
	return s.master, nil
}

// options returns the client options for one server. It clears the credentials and the database
// number, because the login function sends those.
func (s *sentinels) options(addr string) *goredis.Options {
	o := s.opts.Simple()
	o.Addr = addr
	o.Username = ""
	o.Password = ""
	o.CredentialsProviderContext = nil
	o.DB = 0
	return o
}

// login returns a function that authenticates a new connection and selects a database. It ignores
// rejected credentials if the server works without them, because a URL does not say whether they
// are meant for the sentinels, the master or both.
func (s *sentinels) login(user, fixed string, db int) func(context.Context, *goredis.Conn) error {
	return func(ctx context.Context, conn *goredis.Conn) error {
		var err error
		password := fixed
		if provide := s.opts.CredentialsProviderContext; provide != nil {
			if _, password, err = provide(ctx); err != nil {
				return err
			}
		}
		switch {
		case password != "" && user != "":
			err = conn.AuthACL(ctx, user, password).Err()
		case password != "":
			err = conn.Auth(ctx, password).Err()
		}
		if err != nil && (!isReply(err) || conn.Ping(ctx).Err() != nil) {
			return fmt.Errorf("authenticate: %w", err)
		}
		if db != 0 {
			return conn.Select(ctx, db).Err()
		}
		return nil
	}
}

func (s *sentinels) close() error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.closed = true
	if s.master == nil {
		return nil
	}
	return s.master.Close()
}
