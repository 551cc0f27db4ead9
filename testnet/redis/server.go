// Package redis starts real redis-server processes: on free ports, each in a directory of its own. They end
// with the process that started them, even when that one is killed.
//
//	Start(t, Options) ─▶ *Server: URL, Do, Kill, Stop, Cont, Restart
//	StartCluster(t, 3, Options) ─▶ *Cluster, StartSentinel(t, *Server) ─▶ *Sentinel
package redis

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	goredis "github.com/redis/go-redis/v9"

	"github.com/openclaw/edge/testnet/certs"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// Options say how to start a server. The zero value is one without password, TLS and limit.
type Options struct {
	TLS       bool   // Start makes a certificate
	Password  string // of the default user
	MaxMemory string // such as "4mb"; what does not fit is refused
	Args      []string
}

// Server is one redis-server. What it acknowledged is in its append-only file, and is there again after
// Restart(false).
type Server struct {
	Options
	Addr string // HOST:PORT

	dir    string
	args   []string // the program first
	child  *program.Child
	client *goredis.Client
}

// Start starts a server that ends with the test. Where there is none, it skips the test.
func Start(t testing.TB, o Options) *Server {
	t.Helper()
	if o.TLS {
		cert, key := certs.New(t, "redis").Issue(1, time.Hour)
		files := t.TempDir()
		for flag, text := range map[string]string{"--tls-cert-file": cert, "--tls-key-file": key} {
			path := filepath.Join(files, flag)
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
			o.Args = append(o.Args, flag, path, "--tls-ca-cert-file", filepath.Join(files, "--tls-cert-file"))
		}
		o.Args = append(o.Args, "--tls-auth-clients", "no")
	}
	return start(t, "redis-server", o, func(dir, port string) []string {
		args := []string{
			"--bind", "127.0.0.1", "--dir", dir, "--logfile", filepath.Join(dir, "log"),
			"--save", "", "--appendonly", "yes", "--auto-aof-rewrite-percentage", "0",
		}
		if o.TLS {
			args = append(args, "--port", "0", "--tls-port", port)
		} else {
			args = append(args, "--port", port)
		}
		if o.Password != "" {
			args = append(args, "--requirepass", o.Password)
		}
		if o.MaxMemory != "" {
			args = append(args, "--maxmemory", o.MaxMemory, "--maxmemory-policy", "noeviction")
		}
		return append(args, o.Args...)
	})
}

// start runs a program of Redis until the test ends, and waits until it answers.
func start(t testing.TB, binary string, o Options, args func(dir, port string) []string) *Server {
	t.Helper()
	tier.Tool(t, binary)
	port, err := program.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	s := &Server{Options: o, Addr: fmt.Sprint("127.0.0.1:", port), dir: t.TempDir()}
	s.args = append([]string{binary}, args(s.dir, strconv.Itoa(port))...)
	s.client = goredis.NewClient(s.options())
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("log of Redis at %s:\n%s", s.Addr, s.log())
		}
		s.Close()
	})
	if err := s.launch(); err != nil {
		t.Fatal(err)
	}
	return s
}

func (s *Server) options() *goredis.Options {
	o := &goredis.Options{
		Addr: s.Addr, Password: s.Password, Protocol: 2, DisableIdentity: true,
		MaxRetries: -1, DialerRetries: 1, ContextTimeoutEnabled: true, MaxIdleConns: 1,
		PoolSize:    4096, // after so many failed dials the pool waits a second between them
		DialTimeout: time.Second, ReadTimeout: 5 * time.Second,
	}
	if s.TLS {
		o.TLSConfig = &tls.Config{InsecureSkipVerify: true} // of a server that this process has started
	}
	return o
}

// launch starts the process and waits until it answers.
func (s *Server) launch() error {
	child, err := program.Run(exec.Command(s.args[0], s.args[1:]...))
	if err != nil {
		return fmt.Errorf("redis: %w", err)
	}
	s.child = child
	for until := time.Now().Add(30 * time.Second); time.Now().Before(until); time.Sleep(10 * time.Millisecond) {
		select {
		case <-child.Ended:
			return fmt.Errorf("redis: the server ended at once: %s", s.log())
		default:
		}
		conn, err := net.Dial("tcp", s.Addr) // the client would log what it cannot dial
		if err != nil {
			continue
		}
		conn.Close()
		if s.Do("PING") == nil {
			return nil
		}
	}
	return fmt.Errorf("redis: no answer within 30 s: %s", s.log())
}

func (s *Server) log() string {
	text, _ := os.ReadFile(filepath.Join(s.dir, "log"))
	return string(text)
}

// Do runs one command past the program under test.
func (s *Server) Do(args ...any) error {
	_, err := s.Ask(args...)
	return err
}

// Ask is Do with the reply.
func (s *Server) Ask(args ...any) (any, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
	defer cancel()
	return s.client.Do(ctx, args...).Result()
}

// URL is the server's, with the password.
func (s *Server) URL() string {
	scheme, user := "redis", ""
	if s.TLS {
		scheme = "rediss"
	}
	if s.Password != "" {
		user = ":" + s.Password + "@"
	}
	return scheme + "://" + user + s.Addr
}

// Kill ends the server with SIGKILL and waits for its end.
func (s *Server) Kill() { s.child.Kill() }

// Stop makes the server hang: connections are accepted by the kernel, and nothing answers.
func (s *Server) Stop() error { return s.child.Pause() }

// Cont ends Stop. The server then does what has come meanwhile.
func (s *Server) Cont() { s.child.Signal(syscall.SIGCONT) }

// Restart kills the server, if it runs, and starts it on the same address: empty, or with what it held.
func (s *Server) Restart(empty bool) error {
	s.Kill()
	if empty {
		if err := os.RemoveAll(filepath.Join(s.dir, "appendonlydir")); err != nil {
			return fmt.Errorf("redis: %w", err)
		}
	}
	return s.launch()
}

// Close kills the server for good.
func (s *Server) Close() {
	s.Kill()
	s.client.Close()
}
