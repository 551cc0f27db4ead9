package process

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"testing"

	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// binaries is a directory with this module's commands, if the environment names one. Linking one takes
// seconds, and a run of all tests would do it again in every package.
var binaries = os.Getenv("TESTNET_BINARIES")

// Command builds one of this module's commands, such as openclaw-edge, and returns its path.
func Command(t testing.TB, name string) string {
	t.Helper()
	tier.Integration(t)
	path, err := build(t.TempDir(), name)
	if err != nil {
		t.Fatal(err)
	}
	return path
}

func build(dir, name string) (path string, err error) {
	if binaries != "" {
		return filepath.Join(binaries, name), nil
	}
	path = filepath.Join(dir, name)
	if out, err := exec.Command("go", "build", "-o", path, "github.com/openclaw/edge/cmd/"+name).CombinedOutput(); err != nil {
		return "", fmt.Errorf("go build %s: %w\n%s", name, err, out)
	}
	return path, nil
}

// Binary is the path of openclaw-edge, built once for this test process.
func Binary(t testing.TB) string {
	t.Helper()
	tier.Integration(t)
	path, err := Build()
	if err != nil {
		t.Fatal(err)
	}
	return path
}

var edgeDir string // of what Build has built

// Build is Binary for examples, which have no test to fail.
var Build = sync.OnceValues(func() (path string, err error) {
	if edgeDir, err = os.MkdirTemp("", "openclaw-edge-*"); err != nil {
		return "", err
	}
	return build(edgeDir, "openclaw-edge")
})

// Cleanup removes what Binary has built. Call it in TestMain, after m.Run.
func Cleanup() { os.RemoveAll(edgeDir) }

// FreeAddr returns a loopback address, free for UDP and TCP, that stays so.
func FreeAddr(t testing.TB) string {
	t.Helper()
	port, err := program.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprint("127.0.0.1:", port)
}
