package deploy_test

import (
	"debug/elf"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/edge/testnet/seeds"
	"github.com/openclaw/edge/testnet/tier"
)

// The packages that deploy/release.sh builds are complete, and the deb package can be installed and
// removed.
func TestThePackages(t *testing.T) {
	tier.Full(t)
	tier.Integration(t)
	if runtime.GOOS != "linux" {
		t.Skip("it needs sha256sum, and what Linux has")
	}
	dir := t.TempDir()
	machines, only := map[string]elf.Machine{"amd64": elf.EM_X86_64, "arm64": elf.EM_AARCH64}, ""
	if machine, ok := machines[runtime.GOARCH]; ok && !seeds.Long() { // cross-compiling every dependency takes minutes
		machines, only = map[string]elf.Machine{runtime.GOARCH: machine}, runtime.GOARCH
	}
	bash(t, dir, `COMMIT=0123456789abcdef bash "$OLDPWD/release.sh" v1.2.3 . $1 && sha256sum --check --strict checksums.txt && test "$(wc -l <checksums.txt)" = $2`,
		only, strconv.Itoa(3*len(machines)))
	for arch, machine := range machines {
		bash(t, dir, `tar -xf "$1" && diff -r "$OLDPWD/../docs" manual/cmd/openclaw-edge/docs && rm -r manual`, "openclaw-edge_1.2.3_"+arch+".tar.gz")
		program, err := elf.Open(filepath.Join(dir, "openclaw-edge"))
		if err != nil {
			t.Fatal(err)
		}
		defer program.Close()
		libraries, err := program.ImportedLibraries()
		if program.Machine != machine || len(libraries) > 0 || err != nil {
			t.Errorf("%s: for %v, with the libraries %q: %v", arch, program.Machine, libraries, err)
		}
		wantNotices(t, filepath.Join(dir, "openclaw-edge"), filepath.Join(dir, filepath.Base(noticesFile)))
	}
	bash(t, dir, `for rpm in *.rpm; do grep -q "$1" "$rpm"; grep -q caveats.md "$rpm"; done`, filepath.Base(noticesFile)) // an rpm's list of files is not compressed

	if os.Getuid() != 0 {
		tier.Missing(t, "it needs root, to install the deb")
	}
	tier.Tool(t, "dpkg")
	users, err := os.ReadFile("/etc/passwd")
	if err != nil {
		t.Fatal(err)
	}
	t.Log(bash(t, dir, "exec unshare --mount bash -euxc \"$1\" - openclaw-edge_1.2.3_"+runtime.GOARCH+".deb \"$2\"", onTop, installs))
	if now, err := os.ReadFile("/etc/passwd"); err != nil || string(now) != string(users) {
		t.Errorf("the machine itself has other users now: %v", err)
	}
}

// onTop is a shell script for a private mount namespace. It runs the script $2, with the file $1
// available as /new.deb, on an overlay of / that captures all changes. At the end, no file in the
// overlay may be named after this project.
const onTop = `
new=$PWD/new
mkdir "$new"
mount -t tmpfs none "$new"
mkdir "$new/above" "$new/work" "$new/root"
mount -t overlay none -o "lowerdir=/,upperdir=$new/above,workdir=$new/work" "$new/root"
mount --rbind /dev "$new/root/dev"
cp "$1" "$new/root/new.deb"
PATH=/usr/sbin:/usr/bin:/sbin:/bin chroot "$new/root" bash -euxc "$2"
test -z "$(find "$new/above" -name '*openclaw*')"
`

const installs = `
dpkg -i --path-include='/usr/share/doc/*' new.deb
runuser -u nobody -- grep -q "OpenClaw Edge manual" "$(openclaw-edge --help | grep -o '/usr/share/doc/.*md')"
runuser -u nobody -- grep -q "Mozilla Public License" ` + noticesFile + `
test "$(openclaw-edge version)" = "openclaw-edge v1.2.3+0123456789ab"
runuser -u openclaw-edge -- openclaw-edge check /etc/openclaw-edge/edge.yaml
if runuser -u nobody -- ls /etc/openclaw-edge; then exit 1; fi

grep "^compatibility_level: 2" /etc/openclaw-edge/edge.yaml

before=$(stat -c %i /usr/bin/openclaw-edge)
echo OPENCLAW_HTTP=0.0.0.0:8080 >/etc/openclaw-edge/environment
if dpkg -i new.deb 2>refusal; then exit 1; fi
grep require_token refusal
test "$(stat -c %i /usr/bin/openclaw-edge) $(dpkg-query -Wf '${Status}' openclaw-edge)" = "$before install ok installed"
rm /etc/openclaw-edge/environment

(umask 077; openclaw-edge keygen >/etc/openclaw-edge/gossip.key)
echo "gossip: {keys_file: gossip.key}" >>/etc/openclaw-edge/edge.yaml
openclaw-edge check /etc/openclaw-edge/edge.yaml 2>&1 | grep "gossip.key: permission denied for user openclaw-edge"
chmod 640 /etc/openclaw-edge/gossip.key
test -z "$(openclaw-edge check /etc/openclaw-edge/edge.yaml 2>&1 >/dev/null)"
rm /etc/openclaw-edge/gossip.key
sed -i /keys_file:.gossip.key/d /etc/openclaw-edge/edge.yaml

echo "# mine" >>/etc/openclaw-edge/edge.yaml
install -d -o openclaw-edge /var/lib/openclaw-edge/kept
dpkg -i new.deb
grep mine /etc/openclaw-edge/edge.yaml

dpkg --purge openclaw-edge
test -z "$(getent passwd openclaw-edge; getent group openclaw-edge)"
`

// bash runs a script in dir, and returns its combined output. In the script, $OLDPWD is the
// directory of this package.
func bash(t *testing.T, dir, script string, args ...string) string {
	t.Helper()
	out, err := exec.Command("bash", append([]string{"-euc", "cd \"$0\"\n" + script, dir}, args...)...).CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	return strings.TrimSpace(string(out))
}

// With different flags, the tests of the packages and of the image would compile every dependency
// again, which takes minutes.
func TestReleasesAreCompiledWithTheFlagsOfTheTests(t *testing.T) {
	tier.Tool(t, "bash")
	flags := bash(t, root, `source testnet/tools.sh; go() { :; }; use_release_flags; echo "$GOFLAGS"`)
	if !strings.Contains(flags, "-trimpath") {
		t.Fatalf("the tests have the flags %q", flags)
	}
	for _, file := range []string{"release.sh", "Containerfile"} {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for flag := range strings.FieldsSeq(flags) {
			if !strings.HasPrefix(flag, "-ldflags") && !strings.Contains(string(text), flag) {
				t.Errorf("%s lacks %s", file, flag)
			}
		}
	}
}
