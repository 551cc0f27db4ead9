package deploy_test

import (
	"debug/buildinfo"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/openclaw/edge/testnet/tier"
)

// noticesFile is where packages and the image have the output of notices.sh.
const noticesFile = "/usr/share/licenses/openclaw-edge/THIRD_PARTY_NOTICES.txt"

// Like the build context of the image, it has only a part of a Git repository.
const programWithDependencies = `
-- .git/HEAD --
ref: refs/heads/main
-- go.mod --
module example.com/program
go 1.27.0
require example.com/library v1.2.3
replace example.com/library => ./library
-- main.go --
package main
import (
	"embed"
)
import _ "example.com/library/copied/linked"
//go:embed assets/chart/chart.js
var assets embed.FS
-- assets/chart/chart.js --
-- assets/chart/LICENSE --
wanted: the license of an asset
-- library/go.mod --
module example.com/library
-- library/LICENSE.md --
wanted: the license of a module
-- library/NOTICE --
wanted: its notice
-- library/license.go --
package library // unwanted
-- library/copied/COPYING --
wanted: the license of copied code
-- library/copied/linked/linked.go --
package linked
-- library/unused/LICENSE --
unwanted
`

func TestNoticesCoverWhatIsLinked(t *testing.T) {
	tier.Tool(t, "bash")
	t.Setenv("GOFLAGS", "-buildvcs=auto") // Go's default, which the test script turns off
	dir := filepath.Join(t.TempDir(), "a clone")
	if err := txtar.Write(txtar.Parse([]byte(programWithDependencies)), dir); err != nil {
		t.Fatal(err)
	}
	notices := bash(t, dir, `sh "$OLDPWD/notices.sh" .`)
	for _, want := range []string{"of an asset", "of a module", "its notice", "of copied code", "The Go Authors", "https://pkg.go.dev/example.com/library@v1.2.3"} {
		if !strings.Contains(notices, want) {
			t.Errorf("the notices lack %q", want)
		}
	}
	if strings.Contains(notices, "unwanted") {
		t.Errorf("the notices have more than what is linked:\n%s", notices)
	}

	out, err := exec.Command("bash", "-c", `cd "$0" && rm library/LICENSE.md && sh "$OLDPWD/notices.sh" .`, dir).CombinedOutput()
	if err == nil || !strings.Contains(string(out), "example.com/library@v1.2.3 has no license file") {
		t.Errorf("with a module that has no license: %v\n%.500s", err, out)
	}
}

// wantNotices checks a file of notices against the modules that the linker has recorded in a program.
func wantNotices(t *testing.T, program, file string) {
	t.Helper()
	info, err := buildinfo.ReadFile(program)
	if err != nil {
		t.Fatal(err)
	}
	notices, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	wanted := []string{"std@" + info.GoVersion, "Mozilla Public License, version 2.0"}
	for _, module := range info.Deps {
		wanted = append(wanted, module.Path+"@"+module.Version)
	}
	for _, want := range wanted {
		if !strings.Contains(string(notices), want) {
			t.Errorf("%s lacks %s", file, want)
		}
	}
}
