package frameworks

import (
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/process"
	"github.com/openclaw/edge/testnet/program"
	"github.com/openclaw/edge/testnet/tier"
)

// The first example of the manual's Go page works against a default node, and its recipes work too.
func TestRecipesWorkInAnotherModule(t *testing.T) {
	tier.Integration(t)
	if runtime.GOOS != "linux" {
		t.Skip("needs all of 127.0.0.0/8, which only Linux has by default")
	}
	t.Parallel()
	builtIn, addr, dir := process.Start(t, process.Options{}), process.FreeAddr(t), t.TempDir()
	configured := process.Start(t, process.Options{Config: `limits:
  - {name: per-ip, key: ip, capacity: 205, window: lifetime}
  - {name: per-user, capacity: 2, window: lifetime}
  - {name: login, key: ip, capacity: 2, window: lifetime}`})
	root, err := filepath.Abs("../../..")
	must(t, err)
	must(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module example.com/app\n\ngo 1.27.0\n\nreplace github.com/openclaw/edge => "+root+"\n"), 0o600))
	local := strings.NewReplacer("127.0.0.1:8080", builtIn.HTTP, "localhost:3000", addr, "OnFailure: client.FailOpenOnOutage}", "OnFailure: client.FailOpenOnOutage, Timeout: 60e9}")
	for _, file := range []string{"node/client/testdata/recipes/main.go", "node/client/testdata/recipes/recipes_test.go", "go.sum"} {
		text, err := os.ReadFile(filepath.Join(root, file))
		must(t, err)
		must(t, os.WriteFile(filepath.Join(dir, filepath.Base(file)), []byte(local.Replace(string(text))), 0o600))
	}
	for _, args := range []string{"build -mod=mod -o app .", "test -mod=mod -vet=off ."} {
		cmd := exec.CommandContext(t.Context(), "go", strings.Fields(args)...)
		cmd.Dir, cmd.Env = dir, append(os.Environ(), "NODE=http://"+configured.HTTP)
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("go %s: %v\n%s", args, err, out)
		}
	}
	app, err := program.Run(exec.Command(filepath.Join(dir, "app")))
	must(t, err)
	defer app.Kill()
	if r := newVisitor(addr).get(t, "/", nil); r.status != http.StatusOK || r.body != "hello\n" || !strings.HasPrefix(r.header.Get("RateLimit"), `"per-ip";a=299;`) {
		t.Errorf("got %+v", r)
	}
}
