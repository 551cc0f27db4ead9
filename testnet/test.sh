#!/usr/bin/env bash
# Runs the checks and tests, and installs the tools that they need. .github/CONTRIBUTING.md says how long each command takes.
#
#   bash testnet/test.sh check   formatting, linters, and the tests of lists, links, layers and generated files
#   bash testnet/test.sh         check, go test ./..., the tests with real parts, and the race detector
#   bash testnet/test.sh full    also the long stories, all seeds, older releases, the packages and Kubernetes
#   bash testnet/test.sh STAGE   one stage of full
#
#   bash testnet/test.sh explore [MINUTES [PATTERN]]   the randomized tests on new seeds; it needs only Go
#   bash testnet/test.sh replay SEED PACKAGE TEST      one history in virtual time, exactly as explore played it
#   bash testnet/test.sh pairs [PAIRS [PATTERN]]       checks that two runs of a seed are identical
#   bash testnet/test.sh stress [BASE [PATTERN]]       the Go tests that changed since BASE, many times under load; it needs only Go
#
# Package testnet/tier decides which Go tests belong to which command. A test that lacks a tool or root is skipped, and listed at the end.
# With TESTNET_NO_SKIPS=1, it fails. This script and those that it calls must work on macOS, which has Bash 3.2 and BSD tools.
set -euo pipefail
cd "$(dirname "$0")/.."

stages='packages|processes|stories|simulator|race|lint|caddy'
command=${1:-default}
known="^(default|check|full|all|$stages)\$"
case $command in
explore | replay | pairs) program=explore ;;
stress) program=stress ;;
*) program= ;;
esac
if [[ -z $program ]] && { (($# > 1)) || ! [[ $command =~ $known ]]; }; then
	echo "usage: bash testnet/test.sh [check | full | explore MINUTES | replay SEED PACKAGE TEST | pairs PAIRS | stress BASE], or with one stage of full: [$stages]" >&2
	exit 2
fi
if [[ $command == all || ($command == default && -n ${OPENCLAW_LONG-}) ]]; then command=full; fi

source testnet/tools.sh
require_go
case $command in default | full | stories | simulator | race) require_c_compiler ;; esac

export OPENCLAW_TIER=full
if [[ $command == default ]]; then OPENCLAW_TIER=integration; fi
timeout=1h # of each package
[[ -z ${OPENCLAW_LONG-} ]] || timeout=5h

log=$(mktemp -d)
beside= idler= compiler= # the process IDs of the steps that run in the background
trap 'kill $beside $idler 2>/dev/null || true; wait; rm -rf "$log"' EXIT # waiting keeps a package manager from being interrupted

idle='nice -n 19'
! command -v chrt >/dev/null || idle='chrt --idle 0' # yields the processor at once
priority=                                            # precedes each go test

if [[ -n $program ]]; then
	[[ $program == explore ]] || shift # only explore has several commands
	go build -o "$log/$program" "./testnet/internal/$program"
	"$log/$program" ${1+"$@"}
	exit
fi

# step NAME runs the function test_NAME. A failure is recorded with fail, so the run goes on.
step() {
	printf '== %s (%d s)\n' "$1" $SECONDS
	"test_$1"
}

fail() { printf ' %s' "$1" >>"$log/failed"; }

has_failed() { [[ -s $log/failed ]]; }

# run NAME ARGS… runs go test and logs its events. The output of failed tests is printed. It bypasses the cache of results, which does
# not notice a change in a program that a test starts, and leaves vet to lint.sh.
run() {
	$priority "$log/gotestsum" --format pkgname --format-hide-empty-pkg --hide-summary skipped --jsonfile "$log/$1.json" -- \
		-count=1 -timeout $timeout -vet=off "${@:2}" || fail "$1"
}

# run_module DIRECTORY ARGS… runs the tests of another Go module.
run_module() {
	cd "$1"
	run "${1##*/}" "${@:2}" ./...
	cd "$OLDPWD"
}

# any_of NAME… prints a regular expression that matches exactly these names.
any_of() (
	IFS='|'
	echo "^($*)\$"
)

test_check() {
	bash testnet/lint.sh || fail lint
	local tests name
	tests=$(awk '/^\./ {print $2}' testnet/checks.txt)
	run lists -run "$(any_of $tests)" $(awk '/^\./ {print $1}' testnet/checks.txt)
	for name in $tests; do
		has_failed || grep -q "\"Test\":\"$name\"" "$log/lists.json" || fail "testnet/checks.txt, as $name does not exist"
	done
	! has_failed || finish
}

test_unit() { OPENCLAW_TIER=unit run unit ./...; }

# test_compile_ahead compiles the tests of the last steps in the background, with the time that the steps before them spend waiting.
# Those steps report any error again.
test_compile_ahead() {
	local compile='-export -test -deps'
	{
		$idle go list -C testnet/chart $compile ./... &&
			$idle go list -C cmd/caddy $compile ./... &&
			CGO_ENABLED=1 $idle go list -race $compile $(race_packages)
	} &>/dev/null &
	compiler=$!
}

# test_beside starts the steps of full that need not wait for the others. The stories and the simulator compute for an hour and have no
# deadlines, so they get the time that the tests on the real clock spend waiting. The chart's tests mostly wait for Kubernetes.
test_beside() {
	{
		priority=$idle timeout=5h
		step stories
		step simulator_tests
	} &
	idler=$!
	start_beside chart
}

start_beside() {
	step "$1" &
	beside="$beside $!"
}

# test_join waits for the steps of start_beside.
test_join() {
	local pid
	for pid in $beside; do wait "$pid" || fail beside; done
	beside=
}

test_join_idle() {
	wait $idler || fail idle
	idler=
}

# deferred FIELD PATTERN lists the packages or the names of the tests that test_unit has left to this script.
deferred() { grep 'runs with bash testnet/test.sh,' "$log/unit.json" | sed -E "s|.*\"$1\":\"($2).*|\1|" | sort -u; }

# Many of these tests have deadlines on the real clock. Their packages are compiled by now, and they mostly wait, so a few run at once.
test_integration() {
	local tests rehearsal=TestAPersonRehearsesAPartition # its alerts' timers are ten times as fast, so it runs alone
	tests=$(any_of $(deferred Test '[^"/]+'))
	run integration -p 3 -run "$tests" -skip "$(any_of TestDrill $rehearsal)" $(deferred Package '[^"]+' | grep -Ev '/testnet/(process|release|internal/(production|released))$')
	run rehearsal -run "$(any_of $rehearsal)" ./cmd/openclaw-testnet
	test_processes -run "$tests"
}

test_clients() {
	if has_javascript_tools; then npm --prefix node/client/js test --silent || fail javascript; fi # lint.sh reports missing tools
	if has_python_tools; then (cd node/client/python && /usr/bin/python3 -m pytest -q) || fail python; fi
	run_module testnet/recipes -vet=all
}

test_chart() {
	local short=-short # leaves out Kubernetes
	[[ $OPENCLAW_TIER != full ]] || short=
	run_module testnet/chart -vet=all $short
}

test_caddy() {
	[[ -z $compiler ]] || wait $compiler || true
	run_module cmd/caddy
	bash testnet/lint.sh caddy || fail caddy-lint
	step current_proxies
}

# The tests of the shipped proxy files find their programs on the PATH, so they run again with current versions at its front.
# Below the full tier, that is only Caddy. Traefik has no older version here.
test_current_proxies() {
	local current=$log/current deploy=./cmd/openclaw-edge/deploy others='traefik|worker|litellm' skip tests
	mkdir "$current"
	go build -C cmd/caddy -ldflags=-w -o "$current/caddy" || fail current-caddy
	if [[ $OPENCLAW_TIER == full ]]; then
		ln -s "$tool_cache/nginx/sbin/nginx" "$tool_cache/haproxy/haproxy" "$current" # a broken link is passed over
		skip="/^($others)"
	else
		skip="Nginx|HAProxy|TheGuides|/^(nginx|haproxy|$others)"
	fi
	tests=$(any_of $(sed -n 's/^func \(Test[A-Za-z0-9]*\).*/\1/p' $deploy/proxy*_test.go $deploy/unready_test.go))
	PATH=$current:$PATH run current-proxies -run "$tests" -skip "$skip" $deploy
	PATH=$current:$PATH run current-production -run '^TestProxiesCountEachVisitOnce$' ./testnet/internal/production
}

test_lint() {
	step check
	step clients
	step chart
}

situations='^Test(Generated|Recorded)Situations$' # of the alerts, which promtool evaluates on simulated nodes

# stories prints a regular expression for the packages in node/internal/tests that run nodes only in virtual time. A node on the real
# clock must not get idle priority, or it would miss the deadlines of its tests.
stories() {
	local dir names=
	for dir in node/internal/tests/*; do
		grep -qsE 'harness\.StartNode|(fixture|nodetest)\.(Start|Eventually)' "$dir"/*_test.go || names="$names|${dir##*/}"
	done
	echo "/node/internal/tests/(${names#|})\$"
}

test_stories() {
	run stories $(go list ./node/internal/tests/... | grep -E "$(stories)")
	run situations -run "$situations" ./alerts
	race stories-race $(race_packages | grep -E "$(stories)")
}

test_packages() {
	local packages computing='/(cmd/openclaw-(edge|edge/deploy|testnet)|node/internal/frontend/page)$' waiting='/testnet/internal/(clients|frameworks)$'
	packages=$(go list ./... | grep -Ev '/(alerts|testnet/(process|release|internal/(production|released)|sim))$' | grep -Ev "$(stories)")
	run packages -p 4 $(grep -Ev "$computing|$waiting" <<<"$packages")
	# The rest have deadlines on the real clock, so they run one at a time.
	run computing -p 1 $(grep -E "$computing" <<<"$packages")
	[[ $command != full ]] || start_beside production
	run waiting -p 1 $(grep -E "$waiting" <<<"$packages")
	run alerts -skip "^TestDrill\$|$situations" ./alerts
}

# Its callers have their default timeouts, so no step that computes much may run beside it, except at idle priority.
test_production() { run production ${1+"$@"} ./testnet/internal/production; }

test_processes() {
	run last-release ./testnet/internal/released # compiles it, so that the next tests need not
	run processes -p 2 -parallel 4 ${1+"$@"} ./testnet/release ./testnet/process
	[[ $command == full ]] || test_production ${1+"$@"}
	run drill -run '^TestDrill$' ./alerts # its scrapes time out after 500 ms, so it runs alone
}

test_simulator() {
	step simulator_tests
	step pairs
}

test_simulator_tests() {
	local sample='^Test(Simulation|StrictLimitsHoldUnderRandomFaults|StrictLimitsHoldWhenNodesStart)$/^seed=1$' # the three kinds of random history
	run simulator ./testnet/sim
	race simulator-race -run "$sample" ./testnet/sim
}

test_pairs() {
	go run ./testnet/internal/explore pairs 16 '^Test(Simulation|StrictLimitsHoldWhenNodesStart|UsageEqualsTheLedger|NodesMatchModel)$' || fail pairs
}

# race NAME ARGS… runs the short tests with the race detector. Each package gets one processor, because the detector crashes when two
# processors set timers of one testing/synctest bubble (golang.org/issue/78156).
race() { CGO_ENABLED=1 run "$1" -race -short -cpu 1 -p 3 "${@:2}"; }

# concurrent_packages lists the packages whose own code or tests start goroutines or servers. Each of the others would take seconds to
# link and to run with the race detector, which could find nothing there.
concurrent_packages() {
	go list -f '{{if or .TestGoFiles .XTestGoFiles}}{{.Dir}}{{end}}' ./... | while read -r dir; do
		! grep -qE '^[[:space:]]*go |\.Go\(|"testing/synctest"|httptest\.New.*Server|/(nodetest|tests/harness)"' "$dir"/*.go || echo "$dir"
	done
}

race_packages() {
	local packages
	packages=$(concurrent_packages | grep -Ev '/(testnet/sim|node/internal/clock/refill)$') # the tests of refill run all nodes on one goroutine
	# The model plays the features of these packages under the race detector, and the simulator's sample plays strict limits on several nodes.
	[[ -n ${OPENCLAW_LONG-} ]] || packages=$(grep -Ev '/node/internal/tests/(accounts|keys|limits|persistence)$' <<<"$packages")
	# The stories of these packages take minutes under the race detector.
	[[ $OPENCLAW_TIER == full ]] || packages=$(grep -Ev '/node/internal/tests/(billing|reservations|sliding)$' <<<"$packages")
	# These are test tools, or their goroutines are in tests that -short skips. Each would take seconds to compile and link again.
	[[ -n ${OPENCLAW_LONG-} ]] || packages=$(grep -Ev '/(alerts|cmd/openclaw-testnet.*|node/internal/frontend/page|testnet/.*)$' <<<"$packages")
	echo "$packages"
}

test_race() {
	local packages sequential
	packages=$(race_packages)
	[[ $OPENCLAW_TIER != full ]] || packages=$(grep -Ev "$(stories)" <<<"$packages") # see test_stories
	# These slow tests only read the repository's files, or use one goroutine.
	sequential='^Test(LinksOfTheDocumentsWork|WhatTheDocumentsTellToRunExists|ImportsPointDown|TheCoreIsPure|EveryPackageSaysWhatItIs|ALargeSegmentComesInPieces|TheCacheIsBounded)$'
	race race -skip "$sequential" $(grep /node/internal/tests/ <<<"$packages") $packages
}

test_tools() {
	if [[ $command != simulator ]]; then # it needs no other tools
		if [[ $command == check ]]; then install_linters; else install_tools; fi &
		export TESTNET_BINARIES=$log/bin # see testnet/process
		mkdir "$TESTNET_BINARIES"
		go build -ldflags=-w -o "$TESTNET_BINARIES" ./cmd/...
	fi
	GOBIN=$log go install gotest.tools/gotestsum@v1.13.0
	wait
	has_history || echo "commit $first_release is missing, so the tests that build a release are skipped; fetch it with git fetch --unshallow" >&2
}

# finish prints the summary, and exits.
finish() {
	cat "$log"/*.json >"$log/all"
	echo '== slowest tests'
	"$log/gotestsum" tool slowest --threshold 1s <"$log/all" | awk 'NR <= 10' # head would end it early, and with it this script
	echo '== tests that lack a tool, root or the history'
	sed -nE 's/.*"Test":"([^"]+)".*\.go:[0-9]+: (optional: .*|.*provides what is missing|.*its whole history.*)\\n".*/\1: \2/p' "$log/all" | sort -u
	if has_failed; then
		echo "FAIL:$(cat "$log/failed") ($SECONDS s)"
		exit 1
	fi
	echo "PASS ($SECONDS s)"
	exit 0
}

case $command in
default) steps='check unit compile_ahead integration clients chart caddy race' ;;
full) steps='check compile_ahead beside clients packages join processes caddy race pairs join_idle' ;;
*) steps=$command ;;
esac
case $command in default | full | packages) use_release_flags ;; esac # the other commands share their build cache with go run and go test
for name in tools $steps; do step "$name"; done
finish
