package deploy_test

import (
	"crypto/sha256"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
)

// A virtual machine with a real systemd installs the deb that release.sh builds.
// testdata/systemd/guest.sh has the steps.
func TestTheDebUnderSystemd(t *testing.T) {
	if !seeds.Long() {
		t.Skip("it boots a virtual machine; set OPENCLAW_LONG=1")
	}
	if runtime.GOARCH != "amd64" || os.Getuid() != 0 {
		t.Skip("optional: it needs root on amd64, to build a guest")
	}
	for _, tool := range []string{"apt-get", "mmdebstrap", "mke2fs", "qemu-system-x86_64"} {
		if _, err := exec.LookPath(tool); err != nil {
			t.Skip("optional: ", err)
		}
	}
	if exec.CommandContext(t.Context(), "apt-cache", "show", "linux-image-cloud-amd64").Run() != nil {
		t.Skip("optional: it needs Debian's package lists, from apt-get update")
	}
	recipe := sha256.Sum256([]byte(deployed(t, "testdata/systemd/build.sh")))
	console := bash(t, t.TempDir(), `
		guest=${XDG_CACHE_HOME:-$HOME/.cache}/openclaw-edge/$1
		mkdir -p "${guest%/*}"
		[ -d "$guest" ] || bash "$OLDPWD/testdata/systemd/build.sh" "$guest"
		for n in 1 2; do bash "$OLDPWD/release.sh" v1.0.$n $n amd64; done
		bash "$OLDPWD/testdata/systemd/boot.sh" "$guest"`, fmt.Sprintf("guest-%x", recipe[:4]))
	t.Log(console)
	if !strings.Contains(console, " s: passed") {
		t.Error("the guest did not pass all steps")
	}
}
