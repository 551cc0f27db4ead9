package deploy_test

import (
	"testing"

	"github.com/openclaw/edge/testnet/tier"
)

func TestBuildVersionIncludesTheCommit(t *testing.T) {
	tier.Tool(t, "git")
	// The script creates a Git repository, runs the shell commands $1 in it, and prints what
	// version.sh returns for the argument $2. In both $2 and the output, the word HEAD stands for
	// the commit hash.
	const script = `
unset COMMIT "${!GIT_@}"
export GIT_CONFIG_GLOBAL=/dev/null
mkdir -p clone/cmd/openclaw-edge/deploy
cp "$OLDPWD/version.sh" clone/cmd/openclaw-edge/deploy
cd clone
git init -q && git add . && git -c user.name=test -c user.email=test@example.com commit -qm test
head=$(git rev-parse --short=12 HEAD)
eval "$1"
sh cmd/openclaw-edge/deploy/version.sh "${2/HEAD/$head}" 2>/dev/null | sed "s/$head/HEAD/"
`
	const buildContext = "rm -rf .git/objects" // as .dockerignore does
	for _, c := range []struct{ name, prepare, label, want string }{
		{"clone", "", "v1.2.3", "v1.2.3+HEAD"},
		{"no label", "", "", "devel+HEAD"},
		{"label with build metadata", "", "1.2.3+deb12", "1.2.3+deb12.HEAD"},
		{"label with the commit", "", "nightly-HEAD", "nightly-HEAD"},
		{"worktree", "git worktree add -q ../other && cd ../other", "v1.2.3", "v1.2.3+HEAD"},
		{"build context", buildContext, "v1.2.3", "v1.2.3+HEAD"},
		{"build context with packed refs", "git pack-refs --all && " + buildContext, "v1.2.3", "v1.2.3+HEAD"},
		{"build context with a detached head", "git checkout -q --detach && " + buildContext, "v1.2.3", "v1.2.3+HEAD"},
		{"source archive", "rm -rf .git", "v1.2.3", "v1.2.3"},
		{"source archive in another repository", "mv .git ..", "v1.2.3", "v1.2.3"},
		{"source archive with COMMIT", "rm -rf .git && export COMMIT=0123456789abcdef", "v1.2.3", "v1.2.3+0123456789ab"},
	} {
		t.Run(c.name, func(t *testing.T) {
			if got := bash(t, t.TempDir(), script, c.prepare, c.label); got != c.want {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}
