// Package redis stores values in Redis: one server, the master of a Sentinel group, or a Redis Cluster.
//
// Each key holds a hash with two fields: v, the version as 20 decimal digits, and d, the data. The
// version is padded because Lua has no 64-bit integers, but can compare strings. Writes go through
// scripts that compare versions, so a repeated or late write is harmless. Each write touches one
// key, so a cluster can place keys freely. Scripts are sent as text every time, because in a
// pipeline a digest fails on a server that has not cached the script.
package redis

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/persist"
	"github.com/openclaw/edge/persist/internal/cause"
)

// Config says where Redis is.
type Config struct {
	// URL is one of
	//
	//	redis://[[user]:password@]host[:6379][/db]      rediss://… with TLS
	//	unix://[[user]:password@]/path/to/socket[?db=1]
	//	redis://[[user]:password@]sentinel[:port][/db]?master_name=NAME[&addr=sentinel2:port…]
	//	    [&username=…&password=…]                    the master's, if they differ from those before the @
	//	redis://[[user]:password@]node[:port][?addr=node2:port…]    with Cluster
	//
	// Other parameters are skip_verify=true (TLS without checking the certificate, not for
	// clusters), dial_timeout (default 3s, for TCP) and read_timeout (8s, including the time to
	// connect, and a second more for each MiB that is sent or expected).
	URL     string
	Cluster bool // URL names a node of a Redis Cluster; one is enough

	Credentials *Credentials // optional
}

// Store is a persist.Store for one Redis database. If the server does not respond, every call runs
// into its timeout. The caller decides when to retry.
type Store struct {
	client     goredis.UniversalClient // nil with Sentinel
	sentinels  *sentinels              // nil without Sentinel
	opts       *goredis.UniversalOptions
	address    string
	conns      *connections
	timeout    time.Duration
	askTimeout time.Duration // for a sentinel or a slot map, where another server can be asked instead

	readsSlowly atomic.Bool // see slowReads
}

var _ interface {
	persist.Store
	persist.KeyChecker
} = (*Store)(nil)

const (
	// At a round trip of 400 ms, a new connection needs 2 s for TCP, TLS and the login, and as long
	// again for TCP's slow start. A timeout closes it, so a shorter one would fail again and again.
	callTimeout = 8 * time.Second
	maxConns    = 16
)

// New validates cfg and returns a Store, without connecting. Its errors never contain the URL,
// which may include a password.
func New(cfg Config) (*Store, error) {
	opts, err := parseURL(cfg)
	if err == nil {
		err = applyCredentials(cfg.Credentials, opts)
	}
	if err != nil {
		return nil, &persist.Error{Store: "redis", Op: "open", Kind: persist.Misconfigured, Err: err}
	}
	r := &Store{opts: opts, timeout: opts.ReadTimeout, address: addressOf(opts), conns: &connections{opts: opts}}
	r.askTimeout = max(r.timeout/2, min(r.timeout, callTimeout/2))
	r.conns.Timeout = max(0, opts.DialTimeout)
	opts.DialTimeout = max(opts.DialTimeout, r.timeout) // go-redis applies it to the lookup and to TLS too
	if opts.Dialer == nil {
		opts.Dialer = r.conns.dial
	}
	// Each call has a context with a deadline. The client's own timeout has to be longer than any
	// of these.
	opts.ReadTimeout += (slowReads*persist.MaxValue>>20 + 1) * time.Second
	opts.WriteTimeout = opts.ReadTimeout
	if opts.MasterName != "" {
		r.sentinels = &sentinels{opts: opts, timeout: r.askTimeout, addrs: slices.Clone(opts.Addrs)}
		return r, nil
	}
	r.client = goredis.NewUniversalClient(opts)
	if cluster, ok := r.client.(*goredis.ClusterClient); ok {
		cluster.OnNewNode(func(server *goredis.Client) { server.AddHook(clusterHook{r.askTimeout}) })
	}
	return r, nil
}

// go-redis logs each error that it also returns. Its logger is global, and must not be changed
// while one of its goroutines runs.
func init() { goredis.SetLogger(noLog{}) }

type noLog struct{}

func (noLog) Printf(context.Context, string, ...any) {}

func (r *Store) Name() string { return "redis" }

// Lag returns 0, because writes are visible immediately. A failover to a replica may still lose
// recently acknowledged writes.
func (r *Store) Lag() time.Duration { return 0 }

// String returns the address, without secrets.
func (r *Store) String() string { return r.address }

func addressOf(o *goredis.UniversalOptions) string {
	text := strings.Join(o.Addrs, ",")
	if o.MasterName != "" {
		text = fmt.Sprintf("master %s of %s", o.MasterName, text)
	}
	if o.TLSConfig != nil {
		text += " (TLS)"
	}
	return text
}

// Close closes the connections. Calls that are under way fail.
func (r *Store) Close() error {
	var err error
	if r.sentinels != nil {
		err = r.sentinels.close()
	} else {
		err = r.client.Close()
	}
	if err != nil && !errors.Is(err, goredis.ErrClosed) {
		return r.fail("close", err)
	}
	return nil
}

// fail wraps err in a persist.Error that tells the operator what to do. It redacts passwords as a
// precaution, although no go-redis error is known to contain one.
func (r *Store) fail(op string, err error) *persist.Error {
	if goredis.HasErrorPrefix(err, "LOADING") {
		return &persist.Error{Store: "redis", Op: op, Kind: persist.Failed, Err: fmt.Errorf("%s: LOADING: %w", r.address, cause.ErrLoading)}
	}
	kind, advice := classify(err, r.opts)
	text := fmt.Errorf("%s: %w: %s", r.address, err, advice)
	for _, secret := range []string{r.opts.Password, r.opts.SentinelPassword} {
		if secret != "" && strings.Contains(text.Error(), secret) {
			text = errors.New(strings.ReplaceAll(text.Error(), secret, "***"))
		}
	}
	return &persist.Error{Store: "redis", Op: op, Kind: kind, Err: text}
}
