// Package control reloads a node by its process ID, as SIGHUP does, and returns the result.
//
// A service manager knows nothing else about its node. Unlike the HTTP API, this needs no address,
// certificate, token or writable disk, any of which the reloaded edit may have broken. It uses an
// abstract Unix socket, so it exists only on Linux:
//
//	command                          node
//	   │── connects to @…/PID ────────▶│  accepts its own user and root, who could also send SIGHUP
//	   │◀──────── Result, as JSON ─────│  after the reload
package control

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/edge/node/api"
)

// ErrNoNode means that the process does not accept reloads, because it is another program or an
// earlier release.
var ErrNoNode = errors.New("the process is no node that accepts reloads")

const (
	maxResult    = 4 << 20
	writeTimeout = 5 * time.Second
)

// result is the node's response.
type result struct {
	api.Reloaded
	Error     string            `json:"error,omitempty"`
	Variables map[string]string `json:"variables,omitempty"` // the digests of those that only a start reads
}

func socketName(pid int) string { return fmt.Sprintf("@openclaw-edge/reload/%d", pid) }

func digestOf(value string) string { return fmt.Sprintf("%x", sha256.Sum256([]byte(value))) }

// forCommands matches the variables that tell a command how to reach a node. A command may have
// them although its node does not.
var forCommands = regexp.MustCompile(`^OPENCLAW_(ADDR|ACTOR|DATA_DIR|TLS_.*|.*_TOKEN)$`)

// startVariables returns the variables of this process that can stand for a node's flags.
func startVariables() (names []string) {
	for _, variable := range os.Environ() {
		name, _, _ := strings.Cut(variable, "=")
		if strings.HasPrefix(name, "OPENCLAW_") && !forCommands.MatchString(name) {
			names = append(names, name)
		}
	}
	return names
}

// Server accepts the reloads of this process.
type Server struct {
	Reload    func() (api.Reloaded, error)
	Variables []string // besides those of startVariables, the ones whose changes need a restart; "" is ignored

	listener *net.UnixListener
	digests  map[string]string // of Variables
}

// Listen opens the socket. If it succeeds, call Run.
func (s *Server) Listen() (err error) {
	if !isSupported {
		return errors.ErrUnsupported
	}
	s.digests = map[string]string{}
	for _, name := range append(startVariables(), s.Variables...) {
		if name != "" {
			s.digests[name] = digestOf(os.Getenv(name))
		}
	}
	s.listener, err = net.ListenUnix("unix", &net.UnixAddr{Name: socketName(os.Getpid())})
	return err
}

// Run serves one reload at a time, and closes the socket when ctx is done.
func (s *Server) Run(ctx context.Context) {
	context.AfterFunc(ctx, func() { _ = s.listener.Close() })
	for {
		conn, err := s.listener.AcceptUnix()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // the process is out of file descriptors
			time.Sleep(100 * time.Millisecond)
			continue
		}
		s.serve(conn)
		_ = conn.Close()
	}
}

func (s *Server) serve(conn *net.UnixConn) {
	r := result{Error: "only the node's user and root may reload it"}
	if _, uid, err := peerOf(conn); err == nil && (uid == 0 || uid == os.Geteuid()) {
		r = s.reload()
	}
	_ = conn.SetWriteDeadline(time.Now().Add(writeTimeout))
	_ = json.NewEncoder(conn).Encode(r) // the command reports a missing result
}

func (s *Server) reload() result {
	done, err := s.Reload()
	if err != nil {
		return result{Error: err.Error()}
	}
	return result{Reloaded: done, Variables: s.digests}
}

// Reload reloads the node with a process ID. The caller has the environment of the node's next
// start, so a variable that differs from the node's is reported as a change that needs a restart.
func Reload(ctx context.Context, pid int) (api.Reloaded, error) {
	conn, err := net.DialUnix("unix", nil, &net.UnixAddr{Name: socketName(pid)})
	if err != nil {
		return api.Reloaded{}, ErrNoNode
	}
	defer func() { _ = conn.Close() }()
	if owner, _, err := peerOf(conn); err != nil || owner != pid { // any process can take the name
		return api.Reloaded{}, ErrNoNode
	}
	defer context.AfterFunc(ctx, func() { _ = conn.Close() })()
	var r result
	if err := json.NewDecoder(io.LimitReader(conn, maxResult)).Decode(&r); err != nil {
		return api.Reloaded{}, fmt.Errorf("the node has not said whether it has reloaded; see its log: %w", cmp.Or(ctx.Err(), err))
	}
	if r.Error != "" {
		return api.Reloaded{}, errors.New(r.Error)
	}
	names := slices.AppendSeq(startVariables(), maps.Keys(r.Variables))
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if value, isSet := os.LookupEnv(name); isSet && digestOf(value) != r.Variables[name] {
			r.Restart = true
			r.RestartFor = api.LinesOf(append(r.RestartFor.List(), name))
		}
	}
	return r.Reloaded, nil
}
