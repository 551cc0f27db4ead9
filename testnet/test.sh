#!/usr/bin/env bash
# Runs everything that has to pass before a change is merged. .github/CONTRIBUTING.md says how long that takes.
#
#   bash testnet/test.sh [packages|processes|simulator|race|lint|caddy]
#
# With a stage, it runs only that one. This script and those that it calls must work on macOS, which has Bash 3.2 and BSD tools.
# A test that lacks a tool, or root for its network namespaces, is skipped and listed at the end. With TESTNET_NO_SKIPS=1, that is a failure.
set -euo pipefail
cd "$(dirname "$0")/.."

stages='packages|processes|simulator|race|lint|caddy'
stage=${1:-all}
known="^(all|$stages)\$"
if (($# > 1)) || ! [[ $stage =~ $known ]]; then
	echo "usage: bash testnet/test.sh [$stages]" >&2
	exit 2
fi

# includes STAGE succeeds if this run includes the stage.
includes() { [[ $stage == all || $stage == "$1" ]]; }

source testnet/tools.sh
require_go
if includes race; then require_c_compiler; fi
use_release_flags

timeout=25m simulator_timeout=1h # of each package
[[ -z ${OPENCLAW_LONG-} ]] || timeout=3h simulator_timeout=5h

log=$(mktemp -d)
# Only the jobs of in_background have a process group to kill. The installation of tools is awaited, so that no package manager is interrupted.
trap 'for job in $(jobs -p); do kill -- -$job 2>/dev/null || true; done; wait; rm -rf "$log"' EXIT
status=0

step() { printf '== %s (%d s)\n' "$1" $SECONDS; }

# run NAME ARGS… runs go test and logs its events. The output of failed tests is printed.
run() {
	"$log/tools/gotestsum" --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$log/$1.json" -- -count=1 -timeout $timeout -vet=off -exec 'env -u GOGC' "${@:2}"
}

# race NAME PACKAGES… runs the short tests with the race detector. Each package gets one processor, because the detector crashes when two
# processors set timers of one testing/synctest bubble (golang.org/issue/78156).
race() { CGO_ENABLED=1 run "$1" -race -short -cpu 1 -p 3 "${@:2}"; }

# concurrent_packages lists the packages whose own code or tests start goroutines or servers. Each of the others would take seconds to
# link and to run with the race detector, which could find nothing there.
concurrent_packages() {
	go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' ./... | while read -r dir; do
		! grep -qE '^[[:space:]]*go |\.Go\(|"testing/synctest"|httptest\.New.*Server|/(nodetest|tests/harness)"' "$dir"/*.go || echo "$dir"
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
simulator() { run sim -cpu 1 -timeout $simulator_timeout ./testnet/sim; }
simulator_race() {
	local sample='^Test(Simulation|StrictLimitsHoldUnderRandomFaults|StrictLimitsHoldWhenNodesStart)$/^seed=1$' # the three kinds of random history
	race sim-race -timeout $simulator_timeout -run "$sample" ./testnet/sim
}

chart_and_linters() {
	local failed=0
	(cd testnet/chart && run chart ./...) || failed=1 # a module of its own
	(cd testnet/recipes && run recipes ./...) || failed=1 # so is this
	bash testnet/lint.sh || failed=1
	return $failed
}

# The Caddy module is a Go module of its own. Compiling Caddy keeps two cores busy for minutes, so no test with a timeout may run beside it.
test_caddy() {
	(cd cmd/caddy && run caddy ./...) || status=1
	bash testnet/lint.sh caddy || status=1
}

test_packages() {
	local packages
	packages=$(go list ./... | grep -Ev '/testnet/(process|release|sim)$')
	# The slowest packages start first.
	run packages -p 4 -skip '^TestDrill$' ./node/internal/tests/{model,persistence} ./cmd/openclaw-edge{/deploy,} ./node/internal/tests/... ./node $packages || status=1
}

test_processes() {
	# Their parallel tests mostly wait for restarts, so more run at once than there are cores. Those that measure a rate are not parallel.
	run processes -p 2 -parallel 4 ./testnet/release ./testnet/process || status=1
	run drill -run '^TestDrill$' ./alerts || status=1 # its scrapes time out after 500 ms, so it cannot compete with the packages
}

test_races() {
	local packages sequential
	packages=$(concurrent_packages | grep -Ev '/(testnet/sim|node/refill)$') # the tests of refill run all nodes on one goroutine
	# The model plays the features of these packages under the race detector, and the simulator's sample plays strict limits on several nodes.
	[[ -n ${OPENCLAW_LONG-} ]] || packages=$(grep -Ev '/node/internal/tests/(accounts|keys|limits|persistence)$' <<<"$packages")
	# These are test tools, or their goroutines are in tests that -short skips. Each would take seconds to compile and link again.
	[[ -n ${OPENCLAW_LONG-} ]] || packages=$(grep -Ev '/(alerts|cmd/openclaw-testnet|node/page|testnet/.*)$' <<<"$packages")
	# These slow tests only read the repository's files, or use one goroutine.
	sequential='^Test(LinksOfTheDocumentsWork|WhatTheDocumentsTellToRunExists|ImportsPointDown|TheCoreIsPure|EveryPackageSaysWhatItIs|ALargeSegmentComesInPieces|TheCacheIsBounded)$'
	race race -skip "$sequential" $(grep /node/internal/tests/ <<<"$packages") $packages || status=1
}

# test_all overlaps the stages, to keep two cores busy.
test_all() {
	step packages
	in_background simulator
	simulator=$!
	test_packages

	# These tests count tokens in real time, and mostly wait. The background jobs use the rest of the CPU time.
	step processes
	in_background simulator_race
	simulator_race=$!
	in_background chart_and_linters
	chart_and_linters=$!
	test_processes

	step lint # some of its tests have timeouts, so they must end before the CPU is busy again
	await chart_and_linters

	step race
	test_races

	step caddy
	test_caddy

	step simulator
	await simulator
	await simulator_race
}

step 'build, and install tools'
if [[ $stage != simulator ]]; then # it needs only Go
	install_tools &
	export TESTNET_BINARIES=$log/bin # see testnet/process
	mkdir "$TESTNET_BINARIES"
	go build -o "$TESTNET_BINARIES" ./cmd/...
fi
GOBIN=$log/tools go install gotest.tools/gotestsum@v1.13.0
wait
has_history || echo "commit $first_release is missing, so the tests that build a release are skipped; fetch it with git fetch --unshallow" >&2

[[ $stage == all ]] || step "$stage"
case $stage in
all) test_all ;;
packages) test_packages ;;
processes) test_processes ;;
simulator) simulator || status=1 ;;
lint) chart_and_linters || status=1 ;;
caddy) test_caddy ;;
race)
	test_races
	simulator_race || status=1
	;;
esac

step 'slowest tests'
[[ $stage == race ]] || rm -f "$log"/*race.json # the race detector repeats tests of the other stages
cat "$log"/*.json >"$log/whole"
"$log/tools/gotestsum" tool slowest --threshold 1s <"$log/whole" | awk "NR <= 10" # head would end it early, and with it this script

# count ACTION: how many tests ended so.
count() { grep '"Test":' "$log/whole" | grep -c "\"Action\":\"$1\"" || true; }
skipped=$(count skip)
if ((skipped)) && [[ $stage != race ]]; then # what -short skips there runs in the other stages
	"$log/tools/gotestsum" --format none --hide-summary failed,errors --raw-command -- cat "$log/whole" | grep -v '^DONE' || true
	optional=0 # tests that may be skipped even with TESTNET_NO_SKIPS
	has_history || optional=$(grep -c 'a clone with its whole history' "$log/whole" || true) # see testnet/internal/released
	optional=$((optional + $(grep -c '; set OPENCLAW_LONG=1' "$log/whole" || true))) # tests that run only on request
	optional=$((optional + $(grep -c '_test.go:[0-9]*: optional: ' "$log/whole" || true))) # Kubernetes, the systemd guest and arm64
	if includes packages; then
		command -v traefik >/dev/null || ((optional += 12))
		javap redis.clients.jedis.RedisClient &>/dev/null || ((optional += 3))
	fi
	[[ -z ${TESTNET_NO_SKIPS-} ]] || ((skipped <= optional)) || status=1
fi
printf '%s: %d passed, %d failed, %d skipped, %d s\n' "$( ((status)) && echo FAIL || echo PASS)" "$(count pass)" "$(count fail)" "$skipped" $SECONDS
exit "$status"
