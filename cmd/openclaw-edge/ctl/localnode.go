package ctl

import (
	"context"
	"crypto/sha256"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/gofrs/flock"

	"github.com/openclaw/edge/cmd/openclaw-edge/internal/datadir"
	"github.com/openclaw/edge/node/api"
)

const (
	autoAddr       = "auto" // the default of --addr
	serviceDataDir = "/var/lib/openclaw-edge"
)

// defaultAddr is the node of commands without flags, unless none runs there. Tests replace it.
var defaultAddr = "http://127.0.0.1:8080"

// usualDataDirs are the data directories of a node without flags, and of the packages and the image.
var usualDataDirs = []string{datadir.Name, serviceDataDir}

// localNode is what a node on this machine has written to addresses.json.
type localNode struct {
	HTTP        string `json:"http"`
	Fingerprint string `json:"tls_sha256"` // of its active certificate; "" without TLS
	Cert        string `json:"tls_cert"`
	Key         string `json:"tls_key"`

	dir string
}

// findLocalNode returns the node on this machine that the flags mean, or nil.
func findLocalNode(ctx context.Context, f *flags) *localNode {
	dirs := slices.Concat(usualDataDirs, datadir.Known())
	if f.DataDir != "" {
		dirs = []string{f.DataDir}
	}
	for _, dir := range dirs {
		n := readLocalNode(dir)
		if n == nil {
			continue
		}
		isMeant := slices.Contains([]string{autoAddr, n.HTTP, n.url()}, strings.TrimSuffix(f.Addr, "/"))
		if f.Addr == autoAddr && f.DataDir == "" && n.url() != defaultAddr {
			isMeant = !hasNode(ctx, defaultAddr)
		}
		if isMeant && n.isListening(ctx) && !n.isAbandoned() { // a crash leaves the file behind
			return n
		}
	}
	return nil
}

// namesDataDir reports whether the user has chosen a data directory. The image sets the variable
// also in containers that run only a command.
func (f *flags) namesDataDir() bool {
	if f.DataDir != serviceDataDir || os.Getenv("OPENCLAW_DATA_DIR") != serviceDataDir {
		return f.DataDir != ""
	}
	files, err := os.ReadDir(serviceDataDir)
	return err != nil || len(files) > 0
}

// noNodeIn explains why a data directory leads to no node.
func noNodeIn(dir string) error {
	if _, err := os.ReadFile(filepath.Join(dir, "addresses.json")); errors.Is(err, fs.ErrPermission) {
		return fmt.Errorf("cannot find the node's address: %w\nRun this command as the node's user or as root, or set --addr", err)
	}
	return fmt.Errorf("no running node was found in the data directory %s; start that node, correct --data-dir or OPENCLAW_DATA_DIR, or set --addr to the node's address", dir)
}

// hasNode tells a node from another program by its response to an unknown path.
func hasNode(ctx context.Context, base string) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, base+"/openclaw-edge", nil)
	if err != nil {
		return false
	}
	resp, err := http.DefaultTransport.RoundTrip(req)
	if err != nil {
		return false
	}
	defer resp.Body.Close()
	var said struct{ Code api.Code }
	return json.NewDecoder(io.LimitReader(resp.Body, 1024)).Decode(&said) == nil && said.Code == api.CodeNoRoute
}

// readLocalNode returns nil if dir names no node, or one on another machine, as a copied or shared
// directory can.
func readLocalNode(dir string) *localNode {
	n := &localNode{dir: dir}
	text := askForAddresses(dir) // first, because such a node could not replace the file of an earlier run either
	if text == nil {
		text, _ = os.ReadFile(filepath.Join(dir, "addresses.json")) // noNodeIn explains the error
	}
	if json.Unmarshal(text, n) != nil {
		return nil
	}
	bound, err := netip.ParseAddrPort(n.HTTP)
	switch {
	case err != nil:
		return nil
	case bound.Addr().IsUnspecified():
		n.HTTP = fmt.Sprintf("127.0.0.1:%d", bound.Port())
	case !isOwnAddress(bound.Addr()):
		return nil
	}
	return n
}

func isOwnAddress(ip netip.Addr) bool {
	if ip.IsLoopback() {
		return true
	}
	own, _ := net.InterfaceAddrs() // without them, only loopback counts
	return slices.ContainsFunc(own, func(a net.Addr) bool { return strings.HasPrefix(a.String(), ip.String()+"/") })
}

func (n *localNode) url() string {
	if n.Fingerprint != "" {
		return "https://" + n.HTTP
	}
	return "http://" + n.HTTP
}

func (n *localNode) isListening(ctx context.Context) bool {
	conn, err := (&net.Dialer{Timeout: time.Second}).DialContext(ctx, "tcp", n.HTTP)
	if err != nil {
		return os.IsTimeout(err) // a hung node
	}
	return conn.Close() == nil
}

// isAbandoned reports whether it is certain that no process holds the directory's lock, so that
// whatever listens at the address is another program. Call it only if something listens, because a
// node that starts at this very moment would find the lock taken.
func (n *localNode) isAbandoned() bool {
	lock := flock.New(filepath.Join(n.dir, "lock"), flock.SetFlag(os.O_RDONLY))
	defer lock.Close()
	isFree, _ := lock.TryRLock() // false if the file cannot be read
	return isFree
}

// trust makes c accept the node's own certificate. Unless the flags name a client certificate or a
// CA, it also serves for mutual TLS.
func (n *localNode) trust(c *tls.Config, who *identity) {
	pair := readNodePair(n.Cert, n.Key)
	if who.pair == nil && c.RootCAs == nil {
		who.pair = pair
	}
	c.InsecureSkipVerify = true // VerifyConnection takes its place
	c.VerifyConnection = func(state tls.ConnectionState) error {
		leaf := state.PeerCertificates[0]
		isRenewed := pair != nil && leaf.Equal(pair.Leaf) // addresses.json follows a moment later
		isOwn := isRenewed || fmt.Sprintf("%x", sha256.Sum256(leaf.Raw)) == n.Fingerprint
		switch {
		case !isOwn:
			host, _, _ := net.SplitHostPort(n.HTTP)
			return verifyChain(state.PeerCertificates, host, c.RootCAs)
		case c.RootCAs == nil || who.pair != nil && leaf.Equal(who.pair.Leaf):
			return nil
		}
		err := verifyChain(state.PeerCertificates, "", c.RootCAs) // its name is the one that other machines use
		if isExpired(err) {
			return nil // the node reports that itself
		}
		return err
	}
}
