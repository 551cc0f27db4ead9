#!/usr/bin/env bash
# Runs the linters and type checkers. test.sh installs them, and runs this script before any test.
set -uo pipefail
cd "$(dirname "$0")/.." || exit
source testnet/tools.sh
require_go
export GOGC=300 # the linters spend much of their time collecting garbage
status=0

# check NAME COMMAND… runs one check, and carries on if it fails.
check() {
	local began=$SECONDS result=ok
	"${@:2}" || { result=FAIL status=1; }
	printf '%s: %s (%d s)\n' "$1" $result $((SECONDS - began))
}

# skip NAME WHY reports a check that cannot run.
skip() {
	echo "$1: skipped; $2"
	[[ -z ${TESTNET_NO_SKIPS-} ]] || status=1
}

formatted() {
	local files
	files=$(gofmt -l .) || return
	[[ -z $files ]] || { printf 'run gofmt -w on:\n%s\n' "$files"; return 1; }
}

# golangci-lint includes vet and staticcheck. Its runs share their analysis of the dependencies, which separate programs would repeat.
# Each checkout has its own cache: a cached finding has the path of the checkout that it came from, and elsewhere it would ignore its nolint
# comment, or be dropped as old code.
golangci() {
	local -x GOLANGCI_LINT_CACHE
	GOLANGCI_LINT_CACHE=$tool_cache/lint/$(pwd -P | cksum | cut -d' ' -f1)
	go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.16.0 run "$@"
}

# first_release_tree prints the ID of a tree that has the first release's files, also at the paths that they have moved to.
first_release_tree() (
	scratch=$(mktemp -d) || exit
	trap 'rm -r "$scratch"' EXIT
	export GIT_INDEX_FILE=$scratch/index
	git ls-tree -r "$first_release" | awk '
		NR == FNR { to[$1] = $2; next }
		{ print; dir = file = $4; sub(/\/[^\/]*$/, "", dir); sub(/.*\//, "", file) }
		dir in to { print $1, $2, $3 "\t" to[dir] "/" file }' testnet/moved.txt - | git update-index --index-info && git write-tree
)

# The rules for readable code apply to the files that the first release did not have.
added_files() { git diff --no-renames --diff-filter=A "$@" "$base" -- '*.go'; }

readability() {
	local patch failed=0
	patch=$(mktemp) || return
	added_files >"$patch"
	golangci --config testnet/readability.yml --new-from-patch="$patch" || failed=1
	added_files --name-only | xargs go run ./testnet/internal/conditions -- || failed=1
	rm "$patch"
	return $failed
}

javascript() (cd node/client/js && npm run --silent check)

python() (
	cd node/client/python || exit
	failed=0 callback=../../../cmd/openclaw-edge/deploy
	if [[ -x $tool_cache/ruff/bin/ruff ]]; then
		"$tool_cache/ruff/bin/ruff" check . || failed=1
		"$tool_cache/ruff/bin/ruff" check --config pyproject.toml --target-version py39 "$callback/litellm" "$callback/testdata/litellm" || failed=1
	else
		/usr/bin/python3 -m flake8 --max-line-length 140 --extend-ignore E203,E402 src tests || failed=1
	fi
	/usr/bin/python3 -m mypy --strict || failed=1
	/usr/bin/python3 -m mypy --strict --python-version 3.9 --ignore-missing-imports --allow-subclassing-any "$callback/litellm/openclaw.py" || failed=1
	exit $failed
)

# The Caddy module is checked in its own stage, because that analyzes all of Caddy.
if [[ ${1-} == caddy ]]; then
	readability=$PWD/testnet/readability.yml
	cd cmd/caddy
	check 'golangci-lint of the Caddy module' golangci
	check 'readability of the Caddy module' golangci --config "$readability"
	exit $status
fi

check gofmt formatted
check 'vet and staticcheck' golangci --enable-only govet,staticcheck,unused # of all code
if has_history; then
	base=$(first_release_tree) || exit
	check golangci-lint golangci --new-from-rev="$base"
	check readability readability
else
	echo "golangci-lint and readability: skipped; they check what has changed since commit $first_release, which this clone lacks"
fi
if has_javascript_tools; then check javascript javascript; else skip javascript 'its npm packages are not installed'; fi
if has_python_tools; then check python python; else skip python 'its tools are not installed'; fi
exit $status
