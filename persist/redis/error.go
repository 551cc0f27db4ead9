package redis

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"syscall"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/persist"
)

var errNoReply = errors.New("no reply")

var errNotSent = errors.New("not started")

// notSent returns an error if the context has ended before anything was sent.
func notSent(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return fmt.Errorf("%w: %w", errNotSent, err)
	}
	return nil
}

// replies maps the prefixes of Redis error replies to an error kind and advice for the operator.
var replies = []struct {
	prefix string
	kind   persist.Kind
	do     string
}{
	{"NOAUTH", persist.Denied, "the server requires a password; add it to the Redis URL: redis://:PASSWORD@host"},
	{"WRONGPASS", persist.Denied, "check the user and password in the Redis URL"},
	{"ERR invalid password", persist.Denied, "check the password in the Redis URL"},
	{"ERR Client sent AUTH, but no password", persist.Denied, "the server has no password; remove it from the Redis URL"},
	{"ERR AUTH", persist.Denied, "the server has no password for this user; correct or remove the user and password in the Redis URL"},
	{"NOPERM", persist.Denied, rights},
	{"ERR The user executing the script can't run this command", persist.Denied, rights},
	{"READONLY", persist.Failed, "the server is a replica; point the Redis URL at the master or at Sentinel"},
	{"OOM", persist.Failed, "the server is out of memory; raise maxmemory, and keep the eviction policy noeviction or a volatile one"},
	{"CLUSTERDOWN", persist.Failed, "part of the Redis Cluster is down"},
	{"MASTERDOWN", persist.Failed, "the server has lost its master"},
	{"TRYAGAIN", persist.Failed, "the Redis Cluster is migrating keys; no action is needed"},
	{"NOREPLICAS", persist.Failed, "the server has too few replicas to accept writes (min-replicas-to-write)"},
	{"MISCONF", persist.Failed, "the server rejects writes because it cannot save its own snapshots; see its log"},
	{"BUSY", persist.Failed, "a long-running script is blocking the server"},
	{"ERR max number of clients", persist.Failed, "raise the server's maxclients"},
	{"MOVED", persist.Misconfigured, "the server is part of a Redis Cluster; set cluster: true"},
	{"ERR This instance has cluster support disabled", persist.Misconfigured, "the server is not part of a Redis Cluster; set cluster: false"},
	{"ERR DB index is out of range", persist.Misconfigured, "the server has no such database; correct /N at the end of the Redis URL"},
	{"ERR unknown command", persist.Misconfigured, "the server must support EVAL and hashes (Redis 4 or later)"},
	{"ERR No such master", persist.Misconfigured, "correct master_name in the Redis URL"},
	{"WRONGTYPE", persist.Misconfigured, "another application uses this key; give openclaw-edge its own database"},
}

const rights = "grant the user these ACL rules: ~rating_* +EVAL +HGET +HSET +HMGET +HSTRLEN +TYPE +PEXPIRE +PERSIST +DEL +SCAN +PING +SELECT +ASKING +COMMAND +CLUSTER|SLOTS"

// classify returns the kind of an error, and advice for the operator.
func classify(err error, o *goredis.UniversalOptions) (persist.Kind, string) {
	var dial *net.OpError
	var name *net.DNSError
	switch {
	case errors.Is(err, errNotSent):
		return persist.Failed, "nothing was sent"
	case errors.Is(err, errCredentials):
		return persist.Failed, "the file is read again for the next connection"
	case o.CredentialsProviderContext != nil && (goredis.HasErrorPrefix(err, "WRONGPASS") || goredis.HasErrorPrefix(err, "invalid password")):
		return persist.Denied, "check the user in the Redis URL, and the password in persist.redis.password_file"
	case errors.As(err, &dial) && dial.Op == "remote error":
		return persist.Denied, "the server has rejected the TLS connection; if it requires a client certificate, set or renew persist.redis.tls.cert and key"
	case isTLS(err):
		return persist.Misconfigured, tlsAdvice(err)
	case o.MasterName != "" && errors.Is(err, goredis.Nil):
		return persist.Misconfigured, "Sentinel does not know this master; correct master_name in the Redis URL"
	case o.MasterName != "" &&
		(goredis.HasErrorPrefix(err, "NOAUTH") || goredis.HasErrorPrefix(err, "WRONGPASS") || goredis.HasErrorPrefix(err, "invalid password")):
		return persist.Denied, "check the user and password in the Redis URL: redis://[USER]:PASSWORD@host applies to the sentinels and the master; " +
			"if they differ, put the sentinels' before the @, and append the master's as &username=USER&password=PASSWORD"
	case errors.Is(err, errNoMaster) && goredis.HasErrorPrefix(err, "NOPERM"):
		return persist.Denied, "grant the sentinels' user these ACL rules: +SENTINEL|GET-MASTER-ADDR-BY-NAME +SENTINEL|SENTINELS"
	case isReply(err):
		for _, r := range replies {
			if goredis.HasErrorPrefix(err, r.prefix) || goredis.HasErrorPrefix(err, strings.TrimPrefix(r.prefix, "ERR ")) {
				return r.kind, r.do
			}
		}
		return persist.Failed, "see the server's log"
	case errors.As(err, &name):
		return persist.Failed, "the name does not resolve; check the address in the Redis URL, and this machine's name servers"
	case errors.Is(err, errNoMaster):
		return persist.Failed, "no sentinel is reachable; check that they are running and that their addresses are correct"
	case errors.As(err, &dial) && dial.Op == "dial", errors.Is(err, syscall.ECONNREFUSED):
		return persist.Failed, "cannot connect; check that Redis is running, that the address in the Redis URL is correct, and that no firewall blocks it"
	case errors.Is(err, goredis.ErrPoolTimeout), errors.Is(err, goredis.ErrPoolExhausted):
		return persist.Failed, "too many concurrent requests"
	case errors.Is(err, goredis.ErrClosed):
		return persist.Failed, "the store is closed"
	case isTimeout(err):
		return persist.Unknown, "the server did not respond in time; if it is only slow, add ?read_timeout=30s to the Redis URL" + tried(o)
	case errors.Is(err, context.Canceled), isEnd(err):
		return persist.Unknown, "the connection closed before the response arrived" + tried(o)
	}
	return persist.Unknown, "see the server's log"
}

// tried returns a hint about a TLS mismatch, which is a likely reason for a missing response. A
// server with TLS closes plaintext connections, and a server without TLS keeps waiting for the end
// of a line.
func tried(o *goredis.UniversalOptions) string {
	if o.TLSConfig == nil {
		return "; if the server requires TLS, use rediss://"
	}
	return "; if the server does not use TLS on this port, use redis://; if it requires a client certificate, set persist.redis.tls"
}

// isReply reports whether an error came from the server.
func isReply(err error) bool {
	var reply goredis.Error
	return errors.As(err, &reply)
}

func isTimeout(err error) bool {
	var timeout net.Error
	return errors.Is(err, context.DeadlineExceeded) || errors.Is(err, os.ErrDeadlineExceeded) ||
		errors.As(err, &timeout) && timeout.Timeout()
}

func isTLS(err error) bool {
	var (
		record    tls.RecordHeaderError
		alert     tls.AlertError
		verify    *tls.CertificateVerificationError
		authority x509.UnknownAuthorityError
		host      x509.HostnameError
		invalid   x509.CertificateInvalidError
	)
	badHandshake := errors.As(err, &record) || errors.As(err, &alert)
	badCertificate := errors.As(err, &verify) || errors.As(err, &authority) || errors.As(err, &host) || errors.As(err, &invalid)
	return badHandshake || badCertificate
}

func tlsAdvice(err error) string {
	var record tls.RecordHeaderError
	var host x509.HostnameError
	switch {
	case errors.As(err, &record):
		return "the server does not use TLS on this port; use redis:// instead of rediss://, or connect to its TLS port"
	case errors.As(err, &host):
		return "the certificate is for a different host name; use that name in the Redis URL"
	}
	return "the certificate is not trusted; set persist.redis.tls.ca to the CA certificate (or SSL_CERT_FILE, for all connections), or add ?skip_verify=true"
}

func isEnd(err error) bool {
	return errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) ||
		errors.Is(err, syscall.ECONNRESET) || errors.Is(err, syscall.EPIPE)
}
