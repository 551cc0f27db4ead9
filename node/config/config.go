// Package config reads what flags, environment and file say about a node. Each error has a line, a column and advice. Text in
// backquotes is a snippet that fixes the error, and advice_test.go applies each one.
//
//	config.go         all settings, and their defaults
//	schema.go         every setting of the file, with its description and range
//	setting.go        the struct tags of schema.go
//	jsonschema.go     the JSON Schema that is derived from them
//	yaml.go           how a file is read
//	deferred.go       settings that are decoded after the rest
//	fieldhint.go      what an unknown field probably stands for
//	datawarnings.go   which changes of the limits affect customer data
//	file.go           the file as a whole. Each section has a file of its own
package config

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/edge/crdt"
	"github.com/openclaw/edge/gossip"
)

// Config is everything that flags, environment and file say about a node. Start from
// Default or Read: the zero value of most fields is not their default.
type Config struct {
	Node    string // stable name, unique in the cluster; it survives restarts
	Region  string
	Cluster string // label: clusters of different labels never mix

	HTTP        string // HOST:PORT of the API; port 0 picks a free one, here and below
	GRPC        string
	Redis       string // for clients of Redis; "": off
	Gossip      string
	Advertise   string // HOST:PORT that peers reach us at; "" means what Gossip is bound to
	MetricsPort int    // on the host of HTTP
	Join        []string
	DataDir     string // "": keep nothing on disk (no lock, no addresses.json)

	// MaxMemory is how many bytes the node should stay below, by closing the limits that fill it. The hard limit of the container, unit or machine
	// applies if it is lower, so math.MaxInt64 selects that. 0: off.
	MaxMemory int64

	HTTPSocket     string      // path of a Unix socket that also serves the API, without TLS; "": off
	HTTPSocketMode os.FileMode // its permission bits

	File          string // "": built-in limits, nothing to reload
	Limits        []crdt.Definition
	LimitsVersion uint64 // 0 with the built-in limits: any file in the cluster wins over them

	// Discard names the limits whose data the edit to Limits may destroy. An entry is a name that the
	// previous list lacked, or NAME@VERSION, which counts only for that LimitsVersion.
	Discard []string

	networkFiles []networkFile // see NetworkFiles

	GossipKeys       [][]byte          // first one encrypts, all decrypt; none: plain text
	GossipEncryption gossip.Encryption // with keys: whether plain text still passes; "": it does not
	Insecure         bool              // permits gossip beyond loopback without keys; nothing else
	MaxExtrapolation time.Duration     // gossip.max_extrapolation: how long a peer may be silent before the refill slows down; more: smoother, but more granted in a partition
	Lease            time.Duration     // unheard for so long, a peer is unreachable; less: partitions show sooner, and slow links look like one
	ForgetAfter      time.Duration     // a majority forgets a node that has been silent for so long; 0: only people do
	Voters           int               // gossip.voters: how many voters the cluster is meant to have, in all regions; 0: see WantedVoters
	AwaitAdvertise   bool              // wait for a name in Advertise that does not exist, instead of failing
	VotersFixed      bool              // a flag has set Voters, so reloads do not change it
	NoVote           bool              // gossip.vote: false. The node counts for no majority, and is removed soon after it dies; it refills only with the voters
	RoundRegion      time.Duration     // between frames to a peer in this region; less: fresher counts, more packets
	RoundWAN         time.Duration     // the same, to other regions

	Tick time.Duration // of the refill daemon, default 0: 20 ms; more: coarser refill, less work

	Persist Persist

	TrustedProxies []netip.Prefix // whose X-Forwarded-For tells /v1/check the client's address
	LegacyHeaders  bool           // X-RateLimit-Limit, -Remaining and -Reset too; costs three header lines an answer
	UnixReset      bool           // legacy_reset: unix. X-RateLimit-Reset is a Unix time instead of a number of seconds
	LogDenials     bool           // write who is denied to the log, with at most 100 lines a second
	NoFastPath     bool           // fast_path: false. net/http serves all requests, at a higher CPU cost

	TLS   TLS
	Envoy map[string][]EnvoyRule // by domain; a descriptor goes by the first that matches. nil: no section

	Webhook          *Webhook          // nil: no usage events are sent
	WebhookTransport http.RoundTripper // sends them; nil: a transport that honors the proxy environment variables

	JWT *JWT // nil: no token is verified, and limits cannot use claims

	RatingsLimit string // the limit that votes take from; it need not be in force until somebody rates

	// Variables that hold one token or two, separated by a comma: two while one takes the other's place.
	APIReadTokenEnv string // for the GET calls among those that the next one opens; "": that one alone
	APITokenEnv     string // for all of /v1/ but takes and checks; "": this machine needs none if HTTP is on loopback, and others get no answer
	APIRequireToken bool   // takes and checks need that token, too
	AdminTokenEnv   string // for what is the operator's alone, beside the token in DATA_DIR/operator.token; "": that one alone

	// APIAllowAnonymous is api.require_token: false. A node that other machines can reach needs this or APIRequireToken.
	APIAllowAnonymous bool

	Logger  *slog.Logger    // nil: slog.Default()
	Started func(Addresses) // called once, when everything listens; may be nil

	// Growing is called before a restore adds about so many bytes of lasting data to the heap, and
	// its result afterwards. Garbage collections in between free little. It may be nil.
	Growing   func(bytes int64) (done func())
	Transport memberlist.NodeAwareTransport
	Stores    *Stores      // tests: in the place of those that Persist names
	KVClient  *http.Client // tests: calls KV, in the place of sockets
	NoListen  bool         // no listeners but gossip's, and no signals: see Embedded
	ServeAPI  bool         // with NoListen: the API and the status page are served at HTTP all the same
	DeferAPI  bool         // with ServeAPI: that port stays closed until Node.SetAPIOpen opens it

	// WallAhead is for testnets: how far this node's wall clock is ahead of the machine's.
	// Everything that peers, stores and the next start are told of the time goes by it.
	WallAhead time.Duration
}

// Default is a node on loopback with the built-in limits.
func Default() Config {
	host, err := os.Hostname()
	if err != nil || host == "" {
		host = "edge-1"
	}
	return Config{
		Node: host, Region: "default", Cluster: "openclaw",
		HTTP: "127.0.0.1:8080", GRPC: "127.0.0.1:8081", Gossip: "127.0.0.1:7946", MetricsPort: 9100, HTTPSocketMode: 0o660,
		DataDir: "./openclaw-data", Limits: builtinLimits(),
		MaxExtrapolation: 600 * time.Millisecond, Lease: 3 * time.Second,
		RoundRegion: 50 * time.Millisecond, RoundWAN: 200 * time.Millisecond,
		Persist: defaultPersist(), TrustedProxies: loopback(), RatingsLimit: "per-user",
	}
}

// Embedded is the same configuration for a node in the process of a server. It opens no port, takes no signal and writes no file, unless
// these are set afterwards:
//
//	Gossip     HOST:PORT for other nodes, with Join and a Node that no other one has; "": it is alone
//	NoVote     for a short-lived process in a cluster of permanent nodes
//	DataDir    for counts that survive a restart; other nodes remember them, too
//	ServeAPI   for the HTTP API, the status page and the command line, at the address HTTP
//	Logger     nil: slog.Default()
//
// A change of File still takes effect.
func (c Config) Embedded() Config {
	c.NoListen, c.Gossip, c.DataDir = true, "", ""
	return c
}

const defaultMaxBuckets = 1_000_000

func builtinLimits() []crdt.Definition {
	limit := func(name string, capacity int64, rate, key string) crdt.Definition {
		r, err := crdt.ParseRate(rate)
		if err != nil {
			panic(err) // a constant of this function
		}
		return crdt.Definition{Name: name, Capacity: crdt.Milli(capacity) * crdt.Token, Rate: r,
			MaxBuckets: defaultMaxBuckets, Key: key}
	}
	return []crdt.Definition{
		limit("per-user", 100, "10", "header=X-User-ID"),
		limit("per-ip", 300, "30", "ip"),
		limit("per-api-key", 10_000, "10000/m", "header=Authorization,hash"),
	}
}

// label is the shape of node, region and cluster names: they appear in metrics, headers,
// store keys and paths.
var label = regexp.MustCompile(`^[A-Za-z0-9_.-]{1,64}$`)

func IsLabel(text string) bool { return label.MatchString(text) }

const labelHelp = "use 1 to 64 letters, digits, '.', '_' or '-'"

// Check returns all that is wrong with the settings that flags can give or affect, and how to
// correct it. What a file says has been checked when it was read, with line and column.
func (c *Config) Check() error {
	var errs []error
	fail := func(format string, args ...any) { errs = append(errs, fmt.Errorf(format, args...)) }
	for _, name := range []struct{ flag, text string }{{"node", c.Node}, {"region", c.Region}} {
		if !label.MatchString(name.text) {
			fail("--%s %q: %s", name.flag, name.text, labelHelp)
		}
	}
	for _, addr := range []struct{ flag, text string }{
		{"http", c.HTTP}, {"grpc", c.GRPC}, {"redis", c.Redis}, {"gossip", c.Gossip}, {"advertise", c.Advertise},
	} {
		mayMiss := addr.flag == "advertise" || addr.flag == "redis" || addr.flag == "gossip" && c.NoListen
		if err := checkAddr(addr.text); err != nil && !(mayMiss && addr.text == "") {
			fail("--%s %q: %w", addr.flag, addr.text, err)
		}
	}
	for _, addr := range c.Join {
		if err := checkAddr(addr); err != nil {
			fail("--join %q: %w", addr, err)
		}
	}
	if c.Gossip == "" && c.Transport == nil && len(c.Join) > 0 {
		fail("cannot join other nodes without a gossip address: set Gossip to HOST:PORT")
	}
	if c.Gossip == "" && c.Transport == nil && c.NoVote {
		fail("a node with gossip.vote: false needs other nodes to refill its limits: set Gossip to HOST:PORT and Join to their addresses, or let it vote")
	}
	if c.MaxMemory != 0 && c.MaxMemory < 64<<20 {
		fail("--max-memory is %d bytes, but a node needs at least 64MiB", c.MaxMemory)
	}
	if c.MetricsPort < 0 || c.MetricsPort > 65535 {
		fail("--metrics-port %d: use a port from 1 to 65535, or 0 for any free port", c.MetricsPort)
	}
	if strings.HasPrefix(c.HTTPSocket, "@") {
		fail("--http-socket %q: use the path of a file, because an abstract socket has no permissions", c.HTTPSocket)
	}
	return errors.Join(append(errs, c.checkVoters(), c.checkPorts(), c.checkCallers(), c.checkGossip())...)
}

// dottedNumbers matches what is meant as an IPv4 address, because no host name looks like it.
var dottedNumbers = regexp.MustCompile(`^\d+\.[\d.]*$`)

func checkAddr(text string) error {
	host, port, err := net.SplitHostPort(text)
	if err == nil {
		_, err = strconv.ParseUint(port, 10, 16)
	}
	if err != nil {
		return fmt.Errorf("expected HOST:PORT")
	}
	if dottedNumbers.MatchString(host) && net.ParseIP(host) == nil {
		return errors.New("invalid IP address; expected four numbers from 0 to 255")
	}
	return nil
}

// Addresses are those really bound, as DATA_DIR/addresses.json holds them while the node
// listens.
type Addresses struct {
	HTTP    string `json:"http"`
	GRPC    string `json:"grpc"` // "": off
	Metrics string `json:"metrics"`
	Gossip  string `json:"gossip"`
	Redis   string `json:"redis,omitempty"` // "": off
}

// DataFile is a file in the data directory; "" without one.
func (c *Config) DataFile(name string) string {
	if c.DataDir == "" {
		return ""
	}
	return filepath.Join(c.DataDir, name)
}
