#!/usr/bin/env bash
# Runs everything that has to pass before a change is merged. .github/CONTRIBUTING.md says how long that takes.
# A test that lacks a tool, or root for its network namespaces, is skipped and listed at the end. With TESTNET_NO_SKIPS=1, that is a failure.
set -euo pipefail
cd "$(dirname "$0")/.."
source testnet/tools.sh
use_release_flags

log=$(mktemp -d)
# Only the jobs of in_background have a process group to kill. The installation of tools is awaited, so that no package manager is interrupted.
trap 'for job in $(jobs -p); do kill -- -$job 2>/dev/null || true; done; wait; rm -rf "$log"' EXIT
status=0

step() { printf '== %s (%d s)\n' "$1" $SECONDS; }

# run NAME ARGS… runs go test and logs its events. The output of failed tests is printed.
run() {
	"$log/tools/gotestsum" --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$log/$1.json" -- -count=1 -timeout 14m -vet=off -exec 'env -u GOGC' "${@:2}"
}

# race NAME PACKAGES… runs the short tests with the race detector. Each package gets one processor, because the detector crashes when two
# processors set timers of one testing/synctest bubble (golang.org/issue/78156).
race() { CGO_ENABLED=1 run "$1" -race -short -cpu 1 -p 3 "${@:2}"; }

# concurrent_packages lists the packages whose own code or tests start goroutines or servers. Each of the others would take seconds to
# link and to run with the race detector, which could find nothing there.
concurrent_packages() {
	go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' ./... | while read -r dir; do
		! grep -qE '^\s*go |\.Go\(|"testing/synctest"|httptest\.New.*Server|/(nodetest|tests/harness)"' "$dir"/*.go || echo "$dir"
	done
}

# in_background FUNCTION starts a job at the lowest priority. It gets a process group, so that renice and kill reach its children.
in_background() {
	set -m
	"$1" </dev/null &>"$log/$1" &
	set +m
	renice -n 19 -g $! >/dev/null || true
}

# await FUNCTION waits for the job whose process ID is in the variable of that name, and prints its output.
await() {
	wait "${!1}" || status=1
	cat "$log/$1"
}

# The simulator runs in virtual time, so it does not matter how long it waits for the CPU. On a second processor it would use a fifth
# more CPU time, mostly to wake threads.
simulator() { run sim -cpu 1 -timeout 1h ./testnet/sim; }
simulator_race() {
	local sample='^Test(Simulation|StrictLimitsHoldUnderRandomFaults|StrictLimitsHoldWhenNodesStart)$/^seed=1$' # the three kinds of random history
	race sim-race -timeout 1h -run "$sample" ./testnet/sim
}

chart_and_linters() {
	local failed=0
	(cd testnet/chart && run chart ./...) || failed=1 # a module of its own
	(cd testnet/recipes && run recipes ./...) || failed=1 # so is this
	bash testnet/lint.sh || failed=1
	return $failed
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
in_background simulator
simulator=$!
packages=$(go list ./... | grep -Ev '/testnet/(process|release|sim)$')
run packages -p 4 ./node/internal/tests/{model,persistence} ./cmd/openclaw-edge{/deploy,} ./node/internal/tests/... ./node $packages || status=1

# These tests count tokens in real time, and mostly wait. The background jobs use the rest of the CPU time.
step 'tests with real processes'
in_background simulator_race
simulator_race=$!
in_background chart_and_linters
chart_and_linters=$!
run processes -p 2 ./testnet/release ./testnet/process || status=1

step 'Helm chart, Go recipes and linters' # some of these have timeouts, so they must end before the CPU is busy again
await chart_and_linters

step 'race detector'
packages=$(concurrent_packages | grep -Ev '/(testnet/sim|node/refill)$') # the tests of refill run all nodes on one goroutine
# The model plays the features of these packages under the race detector, and the simulator's sample plays strict limits on several nodes.
[[ -n ${OPENCLAW_LONG-} ]] || packages=$(grep -Ev '/node/internal/tests/(accounts|keys|limits|persistence)$' <<<"$packages")
# These are test tools, or their goroutines are in tests that -short skips. Each would take seconds to compile and link again.
[[ -n ${OPENCLAW_LONG-} ]] || packages=$(grep -Ev '/(alerts|cmd/openclaw-testnet|node/page|testnet/.*)$' <<<"$packages")
# These slow tests only read the repository's files, or use one goroutine.
sequential='^Test(LinksOfTheDocumentsWork|WhatTheDocumentsTellToRunExists|ImportsPointDown|TheCoreIsPure|EveryPackageSaysWhatItIs|ALargeSegmentComesInPieces)$'
race race -skip "$sequential" $(grep /node/internal/tests/ <<<"$packages") $packages || status=1

step simulator
await simulator
await simulator_race

step 'slowest tests'
cat "$log"/{packages,processes,sim,chart,recipes}.json >"$log/whole" # the race detector repeats some of these
"$log/tools/gotestsum" tool slowest --threshold 1s <"$log/whole" | awk "NR <= 10" # head would end it early, and with it this script

# count ACTION: how many tests ended so.
count() { grep '"Test":' "$log/whole" | grep -c "\"Action\":\"$1\"" || true; }
skipped=$(count skip)
if ((skipped)); then
	"$log/tools/gotestsum" --format none --hide-summary failed,errors --raw-command -- cat "$log/whole" | grep -v '^DONE' || true
	optional=0 # tests that may be skipped even with TESTNET_NO_SKIPS
	has_history || optional=$(grep -c 'a clone with its whole history' "$log/whole" || true) # see testnet/internal/released
	optional=$((optional + $(grep -c '; set OPENCLAW_LONG=1' "$log/whole" || true))) # tests that run only on request
	command -v traefik >/dev/null || ((optional += 5))
	javap redis.clients.jedis.RedisClient &>/dev/null || ((optional += 2))
	[[ -z ${TESTNET_NO_SKIPS-} ]] || ((skipped <= optional)) || status=1
fi
printf '%s: %d passed, %d failed, %d skipped, %d s\n' "$( ((status)) && echo FAIL || echo PASS)" "$(count pass)" "$(count fail)" "$skipped" $SECONDS
exit "$status"
