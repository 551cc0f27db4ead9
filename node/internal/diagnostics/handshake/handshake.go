// Package handshake tells callers that fail at TLS from port scans, health checks and the project's
// own commands. It is the same for all ports.
package handshake

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"net"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
)

// Command is how the commands in cmd/openclaw-edge/ctl identify themselves: as an ALPN protocol,
// and as the User-Agent. They print their own errors.
const Command = "openclaw-edge-cli"

// Cause is why callers fail. It continues the word "because".
type Cause string

// The causes.
const (
	plainText   Cause = "they do not use TLS"
	distrust    Cause = "they reject this node's TLS certificate"
	wrongName   Cause = "they use a host name that this node's TLS certificate lacks"
	clientCert  Cause = "their TLS client certificate is missing or invalid"
	abandoned   Cause = "they abandon the TLS handshake, probably for an untrusted certificate or a timeout"
	unsupported Cause = "they have no TLS version, cipher or protocol in common with this node"
)

var (
	// The start of a request in HTTP/1, HTTP/2 or the Redis protocol.
	request = regexp.MustCompile(`^([A-Z]{3,7} (/|http://)|PRI \*|\*\d+\r\n|(?i:AUTH|HELLO|PING|TAKE)\s)`)
	// What service scanners send, and commands that look for a node or call one.
	probe = regexp.MustCompile(`^[A-Z]+ / HTTP/1\.0\r|^GET /openclaw-edge |\nUser-Agent: ` + Command)
)

// Report receives a caller that has failed.
type Report func(net.Conn, Cause, error)

// Port is a listener whose connections have a Trace.
type Port interface {
	// ReportTo starts the traces. Call it before the first Accept.
	ReportTo(Report)
}

// Trace is what one connection has revealed about its caller. Only Used and Closed may be called
// during its handshake.
type Trace struct {
	conn   net.Conn
	report Report // nil without TLS

	hasRead   bool
	isPlain   bool
	isCommand bool
	hasHello  bool
	hasALPN   bool // applications offer a protocol, and health checks do not
	hasName   bool // nor do they name the server

	nameError atomic.Pointer[error] // set while the caller has asked for a name that the certificate lacks, and has sent no request
	reported  atomic.Bool
}

// Of returns the trace of a connection, or of the one that it wraps.
func Of(c net.Conn) *Trace {
	switch c := c.(type) {
	case interface{ Trace() *Trace }:
		return c.Trace()
	case interface{ NetConn() net.Conn }:
		return Of(c.NetConn())
	}
	return new(Trace)
}

// Start begins the trace, before the first read. It calls report at most once.
func (t *Trace) Start(c net.Conn, report Report) { t.conn, t.report = c, report }

// Read notes bytes from the caller. Only the first ones matter.
func (t *Trace) Read(b []byte) {
	if t.report == nil || t.hasRead || len(b) == 0 {
		return
	}
	t.hasRead = true
	t.isPlain = request.Match(b) && !probe.Match(b)
}

// Hello notes the caller's first message, and the certificate that answers it.
func (t *Trace) Hello(hello *tls.ClientHelloInfo, leaf *x509.Certificate) {
	t.hasHello = true
	t.hasALPN = len(hello.SupportedProtos) > 0
	t.hasName = hello.ServerName != ""
	t.isCommand = slices.Contains(hello.SupportedProtos, Command)
	if t.isCommand || !t.hasALPN || !t.hasName {
		return
	}
	if err := leaf.VerifyHostname(hello.ServerName); err != nil {
		t.nameError.Store(&err)
	}
}

// Finished notes the result of the handshake.
func (t *Trace) Finished(err error) {
	if err == nil {
		return
	}
	if cause := t.causeOf(err); cause != "" {
		t.fail(cause, err)
	}
}

// Used notes that an HTTP request has arrived.
func (t *Trace) Used() {
	if t.nameError.Load() != nil {
		t.nameError.Store(nil)
	}
}

// Closed notes the end of an HTTP connection. Some callers, such as curl, check the name only after
// a successful handshake.
func (t *Trace) Closed() {
	if err := t.nameError.Load(); err != nil {
		t.fail(wrongName, *err)
	}
}

func (t *Trace) fail(cause Cause, err error) {
	if t.report != nil && !t.reported.Swap(true) {
		t.report(t.conn, cause, err)
	}
}

// causeOf returns "" unless the error is that of a caller. Package tls has no types for most of its
// errors.
func (t *Trace) causeOf(err error) Cause {
	text := err.Error()
	_, isUnverified := errors.AsType[*tls.CertificateVerificationError](err)
	_, isNetwork := errors.AsType[net.Error](err)
	isAlert := strings.HasPrefix(text, "remote error: ")
	switch {
	case t.isPlain:
		return plainText
	case t.isCommand || !t.hasHello:
		return ""
	case isUnverified || strings.Contains(text, "didn't provide a certificate"):
		return clientCert
	case isAlert && strings.Contains(text, "certificate"):
		return distrust
	case strings.Contains(text, "bad record MAC"): // OpenSSL does not encrypt its alert about a certificate, as TLS 1.3 requires
		return distrust
	case !t.hasALPN && !t.hasName: // a health check may send any hello, and stop there
		return ""
	case errors.Is(err, io.EOF): // Node.js and Python's asyncio send no alert
		return abandoned
	case isAlert || !isNetwork:
		return unsupported
	}
	return ""
}
