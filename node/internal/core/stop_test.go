package core

import (
	"bufio"
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/edge/node/config"
	"github.com/openclaw/edge/node/internal/tests/fixture"
	"github.com/openclaw/edge/node/nodetest"
	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/tier"
)

// roundTrip is the distance of the callers in these tests.
const roundTrip = 300 * time.Millisecond

// keptCaller takes tokens on one connection.
type keptCaller struct {
	// take reports whether the node has ended the connection with its response.
	take func() (isLast bool, err error)
	// isNew means that the caller sends nothing before the stop, not even its TLS handshake.
	isNew bool
}

func httpCaller(c net.Conn, header string, pipelined int) keptCaller {
	responses := bufio.NewReader(c)
	return keptCaller{take: func() (isLast bool, err error) {
		fmt.Fprint(c, strings.Repeat("POST /v1/take/quota/acme HTTP/1.1\r\nHost: edge\r\n"+header+"\r\n", pipelined))
		for range pipelined {
			r, err := http.ReadResponse(responses, nil)
			if err != nil {
				return false, err
			}
			if body, err := io.ReadAll(r.Body); err != nil || r.StatusCode != http.StatusOK {
				return false, fmt.Errorf("%s %s: %w", r.Status, body, err)
			}
			isLast = r.Close
		}
		return isLast, nil
	}}
}

// redisCaller looks for a close before it sends again, as connection pools do.
func redisCaller(c net.Conn) keptCaller {
	replies := bufio.NewReader(c)
	return keptCaller{take: func() (isLast bool, err error) {
		_ = c.SetDeadline(time.Now().Add(time.Minute))
		fmt.Fprint(c, "TAKE quota acme\r\n")
		for range 6 {
			if _, err := replies.ReadString('\n'); err != nil {
				return false, err
			}
		}
		_ = c.SetDeadline(time.Now().Add(50 * time.Millisecond))
		_, err = replies.ReadByte()
		return err == io.EOF, nil
	}}
}

// keptCallers connects to a node in every way that it can be called. secure is nil without TLS.
func keptCallers(t *testing.T, c *config.Config, at config.Addresses, secure *tls.Config) map[string]keptCaller {
	dial := func(network, address string) net.Conn {
		conn, err := net.Dial(network, address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		_ = conn.SetDeadline(time.Now().Add(time.Minute))
		if secure != nil && network == "tcp" {
			return tls.Client(conn, secure)
		}
		return conn
	}
	const leavesFastPath = "Pragma: no-cache\r\n"
	all := map[string]keptCaller{
		"TCP":              httpCaller(dial("tcp", at.HTTP), "", 1),
		"TCP, net/http":    httpCaller(dial("tcp", at.HTTP), leavesFastPath, 1),
		"socket":           httpCaller(dial("unix", c.HTTPSocket), "", 1),
		"socket, net/http": httpCaller(dial("unix", c.HTTPSocket), leavesFastPath, 1),
		"Redis":            redisCaller(dial("tcp", at.Redis)),
		"new":              {take: httpCaller(dial("tcp", at.HTTP), "", 1).take, isNew: true},
		"new, net/http":    {take: httpCaller(dial("tcp", at.HTTP), leavesFastPath, 1).take, isNew: true},
		"new, Redis":       {take: redisCaller(dial("tcp", at.Redis)).take, isNew: true},
	}
	if !c.NoFastPath {
		all["pipeline"] = httpCaller(dial("tcp", at.HTTP), "", pipelineLength)
	}
	return all
}

const pipelineLength = 5

// callThroughStop stops a node while the next request of each caller is on its way. It returns how
// many takes were allowed.
func callThroughStop(t *testing.T, callers map[string]keptCaller, stop func()) int64 {
	var allowed atomic.Int64
	take := func(name string) (isLast bool) {
		isLast, err := callers[name].take()
		switch {
		case err != nil:
			t.Errorf("%s: %v", name, err)
		case name == "pipeline":
			allowed.Add(pipelineLength)
		default:
			allowed.Add(1)
		}
		return isLast || err != nil
	}
	var calling sync.WaitGroup
	for name, c := range callers {
		if !c.isNew && take(name) {
			t.Errorf("%s: a running node has ended the connection", name)
		}
	}
	calling.Go(stop)
	for name := range callers {
		calling.Go(func() {
			for isLast := false; !isLast; isLast = take(name) {
				time.Sleep(roundTrip)
			}
		})
	}
	calling.Wait()
	return allowed.Load()
}

func stopConfig(t *testing.T) config.Config {
	c := fixture.WithFile(t, fixture.Config(t), "limits: [{name: quota, capacity: 1000, window: lifetime}]")
	c.Redis = "127.0.0.1:0"
	c.HTTPSocket = filepath.Join(nodetest.Disk(t), "s")
	return c
}

func usedOn(t *testing.T, n *Node) int64 {
	t.Helper()
	b, err := n.Look("quota", "acme")
	if err != nil {
		t.Fatal(err)
	}
	return b.Used.Whole()
}

// withTLS gives a node a certificate, and returns the settings for its callers.
func withTLS(t *testing.T, c *config.Config) *tls.Config {
	ca, dir := certs.New(t, "ours"), t.TempDir()
	c.TLS = config.TLS{Cert: filepath.Join(dir, "cert.pem"), Key: filepath.Join(dir, "key.pem")}
	fixture.RenewCertificate(t, dir, ca, 1)
	secure := ca.Client(nil)
	secure.ServerName = "127.0.0.1"
	return secure
}

func TestAStopAnswersAndSavesTheRequestsOnTheirWay(t *testing.T) {
	tier.Integration(t)
	for _, name := range []string{"plain", "TLS", "plain without the fast path", "TLS without the fast path"} {
		t.Run(name, func(t *testing.T) {
			c := stopConfig(t)
			c.NoFastPath = strings.Contains(name, "without")
			var secure *tls.Config
			if strings.HasPrefix(name, "TLS") {
				secure = withTLS(t, &c)
			}
			_, at, stop := nodetest.Start(t, c, New)
			allowed := callThroughStop(t, keptCallers(t, &c, at, secure), stop)
			restarted, _, _ := nodetest.Start(t, c, New)
			if used := usedOn(t, restarted); used != allowed {
				t.Errorf("%d takes were allowed, and %d were saved", allowed, used)
			}
		})
	}
}

func TestPeersGetWhatAStoppingNodeAllows(t *testing.T) {
	tier.Integration(t)
	c := stopConfig(t)
	_, at, stop := nodetest.Start(t, c, New)
	other := stopConfig(t)
	other.Node, other.Join = "edge-2", []string{at.Gossip}
	other.Voters = 2
	peer, _, _ := nodetest.Start(t, other, New)
	allowed := callThroughStop(t, keptCallers(t, &c, at, nil), stop)
	nodetest.Eventually(t, "the peer has all takes", func() bool { return usedOn(t, peer) == allowed })
}

func TestAStopAnswersTheHTTP2RequestOnItsWay(t *testing.T) {
	tier.Integration(t)
	c := stopConfig(t)
	transport := &http.Transport{TLSClientConfig: withTLS(t, &c), ForceAttemptHTTP2: true}
	_, at, stop := nodetest.Start(t, c, New)
	conn, err := transport.NewClientConn(context.Background(), "https", at.HTTP)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	var stopping sync.WaitGroup
	defer stopping.Wait()
	stopping.Go(stop)
	time.Sleep(roundTrip)
	r, _ := http.NewRequest("POST", "https://"+at.HTTP+"/v1/take/quota/acme", nil)
	response, err := conn.RoundTrip(r)
	if err != nil {
		t.Fatal(err)
	}
	response.Body.Close()
	if response.ProtoMajor != 2 || response.StatusCode != http.StatusOK {
		t.Errorf("got %s %s", response.Proto, response.Status)
	}
}
