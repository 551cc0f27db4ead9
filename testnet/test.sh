#!/usr/bin/env bash
# Runs everything that has to pass before a change is merged. .github/CONTRIBUTING.md says how long that takes.
# A test that lacks a tool, or root for its network namespaces, is skipped and listed at the end. With TESTNET_NO_SKIPS=1, that is a failure.
set -euo pipefail
cd "$(dirname "$0")/.."
source testnet/tools.sh
use_release_flags

log=$(mktemp -d)
background=
trap '[[ -z $background ]] || kill -- -$background 2>/dev/null || true; wait; rm -rf "$log"' EXIT # wait: do not interrupt a package manager
status=0

step() { printf '== %s (%d s)\n' "$1" $SECONDS; }

# run NAME ARGS… runs go test and logs its events. The output of failed tests is printed.
run() {
	"$log/tools/gotestsum" --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$log/$1.json" -- -count=1 -timeout 14m -vet=off -exec 'env -u GOGC' "${@:2}"
}

# race NAME PACKAGES… runs the short tests with the race detector. Each package gets one processor, because the detector crashes when two
# processors set timers of one testing/synctest bubble (golang.org/issue/78156).
race() { CGO_ENABLED=1 run "$1" -race -short -cpu 1 -p 3 "${@:2}"; }

# concurrent_packages lists the packages whose own code or tests have goroutines, servers or locks. Each of the others would take seconds to
# link and to run with the race detector, which could find nothing there.
concurrent_packages() {
	go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' ./... | while read -r dir; do
		! grep -qE '^\s*go |\.Go\(|"sync(/atomic)?"|"testing/synctest"|httptest\.New.*Server|/nodetest"' "$dir"/*.go || echo "$dir"
	done
}

step 'build, and install tools'
install_tools &
export TESTNET_BINARIES=$log/bin # see testnet/process
mkdir "$TESTNET_BINARIES"
go build -o "$TESTNET_BINARIES" ./cmd/...
GOBIN=$log/tools go install gotest.tools/gotestsum@v1.13.0
wait
has_history || echo "commit $first_release is missing, so the tests that build a release are skipped; fetch it with git fetch --unshallow" >&2

step tests # the slowest packages start first
packages=$(go list ./... | grep -Ev '/testnet/(process|release|sim)$')
run packages -p 4 ./node ./cmd/openclaw-edge $packages || status=1

# These tests count tokens in real time, and mostly wait. The simulator, the chart tests and the linters run beside them, at the lowest priority.
step 'tests with real processes'
set -m # the job gets a process group, so that renice and kill reach its children
{
	failed=0
	{
		run sim ./testnet/sim || failed=1
		race sim-race ./testnet/sim || failed=1
		exit $failed
	} &>"$log/simulator" &
	(cd testnet/chart && run chart ./...) || failed=1 # a module of its own
	bash testnet/lint.sh || failed=1
	wait $! || failed=1
	exit $failed
} </dev/null &>"$log/background" &
background=$!
set +m
renice -n 19 -g $background >/dev/null || true
run processes -p 2 ./testnet/release ./testnet/process || status=1

step 'simulator, Helm chart and linters'
wait $background || status=1
background=
cat "$log/simulator" "$log/background"

step 'race detector'
packages=$(concurrent_packages | grep -v /testnet/sim$)
race race ./node $packages || status=1

step 'slowest tests'
cat "$log"/{packages,processes,sim,chart}.json >"$log/whole" # the race detector repeats some of these
"$log/tools/gotestsum" tool slowest --threshold 1s <"$log/whole" | awk "NR <= 10" # head would end it early, and with it this script

# count ACTION: how many tests ended so.
count() { grep '"Test":' "$log/whole" | grep -c "\"Action\":\"$1\"" || true; }
skipped=$(count skip)
if ((skipped)); then
	grep '"Test":' "$log/whole" | grep -A 1 '"Action":"output".*SKIP'
	optional=0 # tests that may be skipped even with TESTNET_NO_SKIPS
	has_history || ((optional += 4))
	command -v traefik >/dev/null || ((optional += 3))
	javap redis.clients.jedis.RedisClient &>/dev/null || ((optional += 2))
	[[ -z ${TESTNET_NO_SKIPS-} ]] || ((skipped <= optional)) || status=1
fi
printf '%s: %d passed, %d failed, %d skipped, %d s\n' "$( ((status)) && echo FAIL || echo PASS)" "$(count pass)" "$(count fail)" "$skipped" $SECONDS
exit "$status"
