package redis

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/url"

	goredis "github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
)

// errURL does not quote the URL, because a password that contains '/' or '@' could be mistaken for
// any other part and escape redaction.
var errURL = errors.New("invalid Redis URL: use redis://[[user]:password@]host[:6379][/db], " +
	"rediss:// for TLS, unix:///path for a socket, or ?master_name=NAME for Sentinel; in a password, " +
	"percent-encode (%XX) everything except letters and digits; the accepted parameters are addr, master_name, username, password, " +
	"db, skip_verify, dial_timeout and read_timeout")

// parseURL converts the URL to client options. It overrides the go-redis defaults that would repeat a
// failing call many times.
func parseURL(cfg Config) (*goredis.UniversalOptions, error) {
	u, err := url.Parse(cfg.URL)
	if err != nil {
		return nil, errURL
	}
	for name := range u.Query() {
		switch name {
		case "addr", "master_name", "username", "password", "db", "skip_verify", "dial_timeout", "read_timeout":
		default:
			return nil, errURL
		}
	}
	sentinel := u.Query().Has("master_name")
	var o *goredis.UniversalOptions
	switch {
	case cfg.Cluster && sentinel:
		return nil, errors.New("cluster: true cannot be combined with ?master_name=, because Redis Cluster does not use Sentinel")
	case cfg.Cluster && u.Scheme == "unix":
		return nil, errors.New("cluster: true requires TCP addresses, not a unix socket")
	case cfg.Cluster && u.Path != "" && u.Path != "/" && u.Path != "/0":
		return nil, errors.New("cluster: true supports only database 0; remove /N from the Redis URL")
	case cfg.Cluster:
		o, err = clusterOptions(cfg.URL)
	case sentinel:
		o, err = sentinelOptions(cfg.URL)
	default:
		o, err = singleOptions(cfg.URL)
	}
	if err != nil {
		return nil, errURL
	}
	if o.ReadTimeout <= 0 {
		o.ReadTimeout = callTimeout
	}
	o.ContextTimeoutEnabled = true
	o.MaxRetries, o.DialerRetries = 1, 1
	o.Protocol = 2 // RESP2, which every server and proxy supports
	o.DisableIdentity = true
	o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeDisabled}
	o.MaxActiveConns, o.MaxConcurrentDials = maxConns, 4
	// Once PoolSize dials have failed, go-redis keeps dialing in the background, even after Close.
	// A large PoolSize delays that, and MaxActiveConns still limits the connections.
	o.PoolSize = 4096
	o.PipelinePoolSize = -1 // a separate pool for pipelines would escape both settings
	o.PoolTimeout = o.ReadTimeout
	return o, nil
}

func singleOptions(text string) (*goredis.UniversalOptions, error) {
	p, err := goredis.ParseURL(text)
	if err != nil {
		return nil, err
	}
	o := &goredis.UniversalOptions{
		Addrs: []string{p.Addr}, DB: p.DB, Username: p.Username, Password: p.Password,
		DialTimeout: p.DialTimeout, ReadTimeout: p.ReadTimeout, TLSConfig: p.TLSConfig,
	}
	if p.Network == "unix" {
		o.Dialer = func(ctx context.Context, _, addr string) (net.Conn, error) {
			return new(net.Dialer).DialContext(ctx, "unix", addr)
		}
	}
	return o, nil
}

func sentinelOptions(text string) (*goredis.UniversalOptions, error) {
	p, err := goredis.ParseFailoverURL(text)
	if err != nil {
		return nil, err
	}
	if p.Password == "" { // go-redis applies the credentials before the @ to the sentinels only
		p.Username, p.Password = cmp.Or(p.Username, p.SentinelUsername), p.SentinelPassword
	}
	return &goredis.UniversalOptions{
		Addrs: p.SentinelAddrs, MasterName: p.MasterName, DB: p.DB,
		Username: p.Username, Password: p.Password,
		SentinelUsername: p.SentinelUsername, SentinelPassword: p.SentinelPassword,
		DialTimeout: p.DialTimeout, ReadTimeout: p.ReadTimeout, TLSConfig: p.TLSConfig,
	}, nil
}

func clusterOptions(text string) (*goredis.UniversalOptions, error) {
	p, err := goredis.ParseClusterURL(text)
	if err != nil {
		return nil, err
	}
	if p.TLSConfig != nil {
		p.TLSConfig.MinVersion = tls.VersionTLS12
	}
	return &goredis.UniversalOptions{
		Addrs: p.Addrs, IsClusterMode: true, Username: p.Username, Password: p.Password,
		DialTimeout: p.DialTimeout, ReadTimeout: p.ReadTimeout, TLSConfig: p.TLSConfig,
	}, nil
}
