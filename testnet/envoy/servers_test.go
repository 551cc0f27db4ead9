package envoy

import (
	"fmt"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// binaries is the directory that has openclaw-edge, and service_cmd of envoyproxy/ratelimit.
var binaries string

func TestMain(m *testing.M) {
	var err error
	if binaries, err = os.MkdirTemp("", "openclaw-envoy-*"); err != nil {
		panic(err)
	}
	defer os.RemoveAll(binaries)
	for dir, program := range map[string]string{"../..": "./cmd/openclaw-edge", ".": "github.com/envoyproxy/ratelimit/src/service_cmd"} {
		if out, err := exec.Command("go", "build", "-C", dir, "-o", binaries, program).CombinedOutput(); err != nil {
			panic(string(out))
		}
	}
	m.Run()
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func freePorts(t *testing.T, n int) (ports []string) {
	for range n {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer l.Close()
		ports = append(ports, fmt.Sprint(l.Addr().(*net.TCPAddr).Port))
	}
	return ports
}

// start runs a program until the test ends, and waits until it is ready.
func start(t *testing.T, ready func() bool, env []string, program string, args ...string) {
	log, err := os.Create(filepath.Join(t.TempDir(), "log"))
	check(t, err)
	defer log.Close()
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Dir, cmd.Stdout, cmd.Stderr = t.TempDir(), log, log
	cmd.Env = append([]string{"TZ=UTC"}, env...) // inherit no variables, which could point the program at another host
	check(t, cmd.Start())
	t.Cleanup(func() { _ = cmd.Wait() })
	for deadline := time.Now().Add(time.Minute); !ready(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(deadline) {
			text, _ := os.ReadFile(log.Name())
			t.Fatalf("%s is not ready:\n%s", program, text)
		}
	}
}

func healthy(port string) func() bool {
	return func() bool {
		r, err := http.Get("http://127.0.0.1:" + port + "/healthcheck")
		return err == nil && r.Body.Close() == nil && r.StatusCode == http.StatusOK
	}
}

func accepts(network, address string) func() bool {
	return func() bool {
		conn, err := net.Dial(network, address)
		return err == nil && conn.Close() == nil
	}
}

func dial(t *testing.T, port string) rls.RateLimitServiceClient {
	conn, err := grpc.NewClient("passthrough:///127.0.0.1:"+port, grpc.WithTransportCredentials(insecure.NewCredentials()), grpc.WithDefaultCallOptions(grpc.WaitForReady(true)))
	check(t, err)
	t.Cleanup(func() { conn.Close() })
	return rls.NewRateLimitServiceClient(conn)
}

// startService runs envoyproxy/ratelimit and its Redis, with the files in root/ratelimit/config.
func startService(t *testing.T, root string) rls.RateLimitServiceClient {
	ports := freePorts(t, 4)
	redis := "127.0.0.1:" + ports[0]
	start(t, accepts("tcp", redis), nil, "redis-server", "--bind", "127.0.0.1", "--port", ports[0], "--save", "")
	start(t, healthy(ports[1]), []string{
		"HOST=127.0.0.1", "PORT=" + ports[1], "GRPC_HOST=127.0.0.1", "GRPC_PORT=" + ports[2], "DEBUG_HOST=127.0.0.1", "DEBUG_PORT=" + ports[3],
		"USE_STATSD=false", "REDIS_SOCKET_TYPE=tcp", "REDIS_URL=" + redis, "HEALTHY_WITH_AT_LEAST_ONE_CONFIG_LOADED=true",
		"RUNTIME_ROOT=" + root, "RUNTIME_SUBDIRECTORY=ratelimit", "RUNTIME_WATCH_ROOT=false",
	}, filepath.Join(binaries, "service_cmd"))
	return dial(t, ports[2])
}

// convert returns the node config for a file or directory.
func convert(path string) ([]byte, error) {
	out, err := exec.Command(filepath.Join(binaries, "openclaw-edge"), "convert", "envoy", path).Output()
	if exit, ok := err.(*exec.ExitError); ok {
		err = fmt.Errorf("%s", exit.Stderr)
	}
	return out, err
}

func startNode(t *testing.T, config []byte) rls.RateLimitServiceClient {
	file, ports := filepath.Join(t.TempDir(), "edge.yaml"), freePorts(t, 4)
	check(t, os.WriteFile(file, config, 0o600))
	start(t, healthy(ports[0]), nil, filepath.Join(binaries, "openclaw-edge"), "--config", file, "--node", "edge", "--data-dir", "data",
		"--http", "127.0.0.1:"+ports[0], "--grpc", "127.0.0.1:"+ports[1], "--gossip", "127.0.0.1:"+ports[2], "--metrics-port", ports[3])
	return dial(t, ports[1])
}
