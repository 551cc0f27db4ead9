package redis

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"

	goredis "github.com/redis/go-redis/v9"
)

// Credentials holds what a URL cannot express. Each field is optional. The functions are called for
// each new connection, so they can return rotated secrets.
type Credentials struct {
	RootCAs     *x509.CertPool                   // replaces the system's authorities
	Certificate func() (*tls.Certificate, error) // for a server that requires a client certificate
	Password    func() (string, error)           // for a URL without a password; with Sentinel, it applies to the sentinels and the master
}

// errCredentials is wrapped by the error of a connection whose certificate or password could not be
// read.
var errCredentials = errors.New("cannot read the credentials")

// applyCredentials adds the credentials to the options of a URL. c may be nil.
//
// It is not a method, because the compiler would then generate wrappers for all types of go-redis
// in every package that uses a node's config.
func applyCredentials(c *Credentials, o *goredis.UniversalOptions) error {
	if c == nil {
		return nil
	}
	if c.RootCAs != nil || c.Certificate != nil {
		if o.TLSConfig == nil {
			return errors.New("certificates are configured, but the Redis URL does not use TLS; begin it with rediss://")
		}
		o.TLSConfig.RootCAs = c.RootCAs
	}
	if c.Certificate != nil {
		o.TLSConfig.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
			cert, err := c.Certificate()
			return cert, unreadable(err)
		}
	}
	if c.Password != nil {
		if o.Password != "" || o.SentinelPassword != "" {
			return errors.New("a password file is configured, but the Redis URL has a password too; remove one of them")
		}
		o.CredentialsProviderContext = func(context.Context) (user, password string, err error) {
			password, err = c.Password()
			return o.Username, password, unreadable(err)
		}
	}
	return nil
}

func unreadable(err error) error {
	if err == nil {
		return nil
	}
	return fmt.Errorf("%w: %w", errCredentials, err)
}
