#!/usr/bin/env bash
# Everything that has to hold before a change is merged: eight minutes on two quiet cores once compiled.
# With root nothing is skipped, except the example for Java where CLASSPATH has no Jedis, and Traefik where there is neither traefik nor
# micromamba. Without root, the tests that cut links are, as they need network namespaces. They are listed at the end.
set -euo pipefail
cd "$(dirname "$0")/.."
began=$SECONDS

# What the tests need besides Go: ip and nft for the namespaces, Prometheus and Alertmanager for
# the alerts, Redis, a browser for the page, the proxies that are shipped with a configuration, openssl
# for the certificate that the README makes, npm for Cloudflare's runtime, buildah and podman for the image,
# and the clients of Redis that the manual has examples for.
install_missing() {
	local packages=()
	command -v ip >/dev/null || packages+=(iproute2)
	command -v nft >/dev/null || packages+=(nftables)
	command -v promtool >/dev/null || packages+=(prometheus)
	command -v curl >/dev/null || packages+=(curl)
	command -v redis-server >/dev/null || packages+=(redis-server)
	command -v redis-sentinel >/dev/null || packages+=(redis-sentinel)
	command -v amtool >/dev/null || packages+=(prometheus-alertmanager)
	command -v chromium >/dev/null || packages+=(chromium fonts-dejavu-core)
	command -v nginx >/dev/null || packages+=(nginx-light)
	command -v haproxy >/dev/null || packages+=(haproxy)
	command -v caddy >/dev/null || packages+=(caddy)
	command -v openssl >/dev/null || packages+=(openssl)
	command -v systemd-analyze >/dev/null || packages+=(systemd)
	command -v npm >/dev/null || packages+=(nodejs npm)
	command -v buildah >/dev/null || packages+=(buildah)
	command -v podman >/dev/null || packages+=(podman)
	command -v runc >/dev/null || packages+=(runc)
	/usr/bin/python3 -c 'import redis' 2>/dev/null || packages+=(python3-redis)
	php -r 'new Redis;' &>/dev/null || packages+=(php-cli php-redis)
	ruby -rredis -e 0 2>/dev/null || packages+=(ruby ruby-redis)
	has_python_tools || packages+=(python3-{aiohttp,django,fastapi,httpx,pip,pytest,setuptools,uvicorn,wheel} flake8 gunicorn mypy)
	((${#packages[@]})) || return 0
	if [[ $(id -u) != 0 ]] || ! command -v apt-get >/dev/null; then
		echo "not installed: ${packages[*]}; some tests will be skipped" >&2
		return 0
	fi
	apt-get update -q >/dev/null
	DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "${packages[@]}" >/dev/null
}

# has_python_tools: whether Debian's Python has what the Python client's checks need.
has_python_tools() {
	/usr/bin/python3 -c 'import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))' \
		aiohttp django fastapi flake8 gunicorn httpx mypy pip pytest setuptools uvicorn wheel 2>/dev/null
}

# check_python lints, type-checks and tests the Python client. Debian has no ruff, so without micromamba, flake8 lints instead.
check_python() {
	local dir=${XDG_CACHE_HOME:-$HOME/.cache}/openclaw-edge/ruff failed=0
	if [[ ! -x $dir/bin/ruff ]] && command -v micromamba >/dev/null; then
		micromamba create -qy -p "$dir" -c conda-forge ruff=0.16 >/dev/null || true
	fi
	cd node/client/python
	if [[ -x $dir/bin/ruff ]]; then
		"$dir/bin/ruff" check . || failed=1
	else
		/usr/bin/python3 -m flake8 --max-line-length 140 --extend-ignore E203,E402 src tests || failed=1
	fi
	/usr/bin/python3 -m mypy --strict || failed=1
	/usr/bin/python3 -m pytest -q || failed=1
	return "$failed"
}

# install_traefik: no package of Debian has it, but conda-forge does.
install_traefik() {
	local dir=${XDG_CACHE_HOME:-$HOME/.cache}/openclaw-edge/traefik
	if [[ ! -x $dir/bin/traefik ]] && command -v micromamba >/dev/null; then
		micromamba create -qy -p "$dir" -c conda-forge traefik >/dev/null
	fi
	PATH+=:$dir/bin
}

# install_npm DIRECTORY: the packages that it locks.
install_npm() {
	cd "cmd/openclaw-edge/$1"
	[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts --no-audit --no-fund >/dev/null
}

step() { printf '== %s (%d s)\n' "$1" $((SECONDS - began)); }

step tools
PATH=$PATH:/usr/sbin:/sbin
install_missing
command -v traefik >/dev/null || install_traefik || true
without_traefik=0
command -v traefik >/dev/null || { without_traefik=3; echo "not installed: traefik; $without_traefik tests will be skipped" >&2; }
(install_npm deploy/worker) || echo 'not installed: workerd; some tests will be skipped' >&2
(install_npm testdata/redis) || echo 'not installed: ioredis; a test will be skipped' >&2
(install_npm ../../node/client/js) || echo 'not installed: the tools of the npm package; its checks will be skipped' >&2
without_jedis=0
javap redis.clients.jedis.RedisClient &>/dev/null || without_jedis=2 # tests of the example for Java

step gofmt
unformatted=$(gofmt -l .)
[[ -z $unformatted ]] || { printf 'run gofmt -w on:\n%s\n' "$unformatted"; exit 1; }

log=$(mktemp -d)
trap 'rm -rf "$log"' EXIT
status=0

# A shallow clone lacks the released commits, with which the present state is compared.
released=667cf90 # the oldest one: a clone that has it has the others. See testnet/release
without_history=0
if ! git cat-file -e "$released^{commit}" 2>/dev/null; then
	without_history=4 # tests that build a release
	echo "commit $released is missing, so golangci-lint and $without_history tests are skipped; fetch it with git fetch --unshallow" >&2
fi

# run NAME ARGS…: go test, its events into the log; what failed is printed with all it said.
run() {
	step "$1"
	local events=$log/${1// /-}.json
	shift
	go run gotest.tools/gotestsum@v1.13.0 --format pkgname --hide-summary skipped --jsonfile "$events" \
		-- -count=1 -timeout 14m -vet=off "$@" || status=1
}

step build
export TESTNET_BINARIES=$log/bin # see testnet/process
mkdir "$TESTNET_BINARIES"
go build -o "$TESTNET_BINARIES" ./cmd/...
step vet
go vet ./... || status=1
go -C testnet/chart vet ./... || status=1
step 'npm package' # lint, types, generated files, and the tests that need no node
if [[ -d node/client/js/node_modules/oxlint ]]; then
	(cd node/client/js && npm run --silent check && npm test --silent) || status=1
elif [[ $(id -u) == 0 ]]; then
	status=1
fi
step staticcheck
go run honnef.co/go/tools/cmd/staticcheck@v0.8.2 ./... || status=1
step golangci-lint # of what has changed since then. The first time, it takes minutes to compile
((without_history)) || go run github.com/golangci/golangci-lint/v2/cmd/golangci-lint@v2.15.0 run --new-from-rev="$released" || status=1
step python
if has_python_tools; then
	(check_python) || status=1
else
	echo 'not installed: the Python tools; the Python client is not checked' >&2
	[[ $(id -u) != 0 ]] || status=1
fi

# One processor for each package: Go's race detector crashes when two processors set timers of one bubble
# of testing/synctest (golang.org/issue/78156). Packages run side by side, those that take longest first.
run 'race detector' -race -short -cpu 1 -p 3 ./testnet/sim ./node ./...
run 'all tests' -p 3 $(go list ./... | grep -Ev '/testnet/(process|release)$')
run 'real processes' -p 1 ./testnet/process ./testnet/release # with nothing beside them: they count tokens in real time
cd testnet/chart # a module of its own
run 'helm chart' ./...
cd ../..

step 'slowest tests'
cat "$log"/all-tests.json "$log"/real-processes.json "$log"/helm-chart.json >"$log/whole" # what -short skips, these play
go run gotest.tools/gotestsum@v1.13.0 tool slowest --threshold 1s <"$log/whole" | awk "NR <= 10" # head would end it early, and with it this script

# count ACTION: how many tests ended so.
count() { grep '"Test":' "$log/whole" | grep -c "\"Action\":\"$1\"" || true; }
skipped=$(count skip)
if ((skipped)); then
	grep '"Test":' "$log/whole" | grep -A 1 '"Action":"output".*SKIP'
	[[ $(id -u) != 0 ]] || ((skipped <= without_history + without_jedis + without_traefik)) || status=1 # root can run all the others
fi
printf '%s: %d passed, %d failed, %d skipped, %d s\n' \
	"$( ((status)) && echo FAIL || echo PASS)" "$(count pass)" "$(count fail)" "$skipped" $((SECONDS - began))
exit "$status"
