# Sourced by test.sh and lint.sh: the build flags, and the tools besides Go. A tool that cannot be installed is reported, and its tests are skipped.
PATH=$PATH:/usr/sbin:/sbin
tool_cache=${XDG_CACHE_HOME:-$HOME/.cache}/openclaw-edge
PATH=$tool_cache/kubernetes/bin:$tool_cache/containerd/usr/bin:$PATH:$tool_cache/traefik/bin

require_go() {
	command -v go >/dev/null && return
	echo 'Go is missing; install Go 1.27 or later from https://go.dev/dl' >&2
	exit 1
}

# The compiler is run, because macOS has a placeholder for it until the developer tools are installed.
require_c_compiler() {
	$(go env CC) --version &>/dev/null && return
	echo 'the race detector needs a C compiler; run xcode-select --install on macOS, or apt-get install gcc libc6-dev on Debian' >&2
	exit 1
}

# A shallow clone lacks the released commits, with which the present state is compared. A clone that has the oldest one has them all.
first_release=667cf90
has_history() { git cat-file -e "$first_release^{commit}" 2>/dev/null; }

# use_release_flags makes every go command build as deploy/release.sh and the Containerfile do, so that each dependency is compiled once.
# With -trimpath, clones and the checkouts of old releases share the build cache too. Tests and releases are linked without
# debug information, so the compiler need not generate it.
use_release_flags() { export CGO_ENABLED=0 GOFLAGS="$(go env GOFLAGS) -trimpath -buildvcs=false -tags=grpcnotrace -gcflags=all=-dwarf=false -ldflags=-w"; }

install_linters() {
	has_python_tools || install_apt python3-{aiohttp,django,django-cors-headers,djangorestframework,fastapi,flask,flask-cors,gevent,httpx,pip,pytest,setuptools,tornado,uvicorn,wheel} flake8 gunicorn mypy
	command -v npm >/dev/null || install_apt nodejs npm
	[[ -x $tool_cache/ruff/bin/ruff ]] || install_conda ruff ruff=0.16 || true # flake8 lints instead
	(install_npm node/client/js && install_npm test/consumer) || echo 'not installed: the tools of the npm package; its checks will be skipped' >&2
}

install_tools() {
	install_linters
	install_debian
	command -v traefik >/dev/null || install_conda traefik traefik || echo 'not installed: traefik; its tests will be skipped' >&2
	[[ $(uname) != Linux || -x $tool_cache/kubernetes/bin/helm ]] || install_conda kubernetes kubernetes-{server,client}=1.34 kubernetes-helm etcd coredns ||
		echo 'not installed: Kubernetes; its tests will be skipped' >&2
	[[ $(uname) != Linux || ${OPENCLAW_TIER-} != full || -d $tool_cache/containerd ]] || unpack_apt containerd containerd containernetworking-plugins ||
		echo 'not installed: containerd; the tests on Kubernetes will use a stand-in for the kubelet' >&2
	[[ ${OPENCLAW_TIER-} != full || -x $tool_cache/nginx/sbin/nginx ]] || install_conda nginx nginx=1.31 ||
		echo 'not installed: a current nginx; only the system one will be tested' >&2
	[[ ${OPENCLAW_TIER-} != full || -x $tool_cache/haproxy/haproxy ]] || unpack_newer_haproxy ||
		echo 'not installed: a newer HAProxy; only the system one will be tested' >&2
	[[ -z ${OPENCLAW_LONG-} || -x $tool_cache/openai/bin/python ]] || install_conda openai openai=2 aiohttp fastapi-core flask gunicorn uvicorn ||
		echo "not installed: Python's openai; its tests will be skipped" >&2
	[[ -z ${OPENCLAW_LONG-} || -x $tool_cache/litellm/bin/litellm ]] || install_conda litellm python=3.12 litellm=1.82.6 apscheduler backoff boto3 \
		cryptography email-validator fastapi orjson pyjwt pynacl python-multipart pyyaml redis-py rich uvicorn uvloop websockets ||
		echo 'not installed: LiteLLM; its test will be skipped' >&2
	(install_npm cmd/openclaw-edge/deploy/worker) || echo 'not installed: workerd; its tests will be skipped' >&2
	(install_npm cmd/openclaw-edge/testdata/redis) || echo 'not installed: ioredis; its test will be skipped' >&2
	(install_npm node/client/js/test/recipes) || echo 'not installed: the frameworks of the JavaScript recipes; their tests will be skipped' >&2
	[[ ${OPENCLAW_TIER-} != full ]] || (install_npm node/client/js/test/recipes/next) || echo 'not installed: Next.js; its test will be skipped' >&2
}

# install_debian installs ip and nft for the namespaces, Prometheus and Alertmanager for
# the alerts, Redis, a browser for the page, the proxies that are shipped with a configuration, openssl
# for the certificate that the README makes, buildah and podman for the image,
# and the clients of Redis that the manual has examples for.
install_debian() {
	local packages=()
	command -v ip >/dev/null || packages+=(iproute2)
	command -v nft >/dev/null || packages+=(nftables)
	command -v promtool >/dev/null || packages+=(prometheus)
	command -v curl >/dev/null || packages+=(curl)
	command -v redis-server >/dev/null || packages+=(redis-server)
	command -v redis-sentinel >/dev/null || packages+=(redis-sentinel)
	command -v amtool >/dev/null || packages+=(prometheus-alertmanager)
	command -v jq >/dev/null || packages+=(jq)
	command -v rsync >/dev/null || packages+=(rsync)
	command -v chromium >/dev/null || packages+=(chromium fonts-dejavu-core)
	command -v nginx >/dev/null || packages+=(nginx-light)
	command -v haproxy >/dev/null || packages+=(haproxy)
	command -v caddy >/dev/null || packages+=(caddy)
	command -v openssl >/dev/null || packages+=(openssl)
	command -v systemd-analyze >/dev/null || packages+=(systemd)
	command -v buildah >/dev/null || packages+=(buildah)
	command -v podman >/dev/null || packages+=(podman)
	command -v runc >/dev/null || packages+=(runc)
	/usr/bin/python3 -c 'import redis' 2>/dev/null || packages+=(python3-redis)
	php -r 'new Redis;' &>/dev/null || packages+=(php-cli php-redis)
	ruby -rredis -e 0 2>/dev/null || packages+=(ruby ruby-redis)
	[[ ${OPENCLAW_TIER-} != full ]] || command -v iptables >/dev/null || packages+=(iptables) # for kube-proxy
	if [[ -n ${OPENCLAW_LONG-} ]]; then # for the systemd guest and for arm64
		command -v mmdebstrap >/dev/null || packages+=(mmdebstrap e2fsprogs)
		command -v qemu-system-x86_64 >/dev/null || packages+=(qemu-system-x86)
		command -v qemu-aarch64-static >/dev/null || packages+=(qemu-user-static)
	fi
	((${#packages[@]} == 0)) || install_apt "${packages[@]}"
}

# install_apt PACKAGE… installs Debian packages, which needs root.
install_apt() {
	if [[ $(id -u) == 0 ]] && command -v apt-get >/dev/null && apt-get update -q >/dev/null &&
		DEBIAN_FRONTEND=noninteractive apt-get install -qy --no-install-recommends "$@" >/dev/null; then
		return 0
	fi
	echo "not installed: $* (Debian's names); the tests that need them will be skipped" >&2
	[[ $OSTYPE != darwin* ]] || echo 'on macOS, more tests run after: brew install node redis prometheus' >&2
}

# unpack_apt NAME PACKAGE… unpacks Debian packages into the tool cache, without their dependencies. Installing them would start their services.
unpack_apt() (
	[[ $(id -u) == 0 ]] && command -v apt-get >/dev/null && apt-get update -q >/dev/null || exit
	mkdir -p "$tool_cache" && work=$(mktemp -d "$tool_cache/$1.XXXXXX") || exit
	trap 'rm -rf "$work"' EXIT
	cd "$work" && apt-get download -qq -o APT::Sandbox::User=root "${@:2}" || exit
	for package in *.deb; do dpkg-deb -x "$package" root || exit; done
	mv root "$tool_cache/$1"
)

# unpack_newer_haproxy unpacks Debian 13's HAProxy and its libraries into the tool cache, because conda-forge has none.
# It uses its own package lists, so the system stays as it is.
unpack_newer_haproxy() (
	sources=/etc/apt/sources.list.d/debian.sources
	grep -qs bookworm $sources && mkdir -p "$tool_cache" && work=$(mktemp -d "$tool_cache/haproxy.XXXXXX") || exit
	trap 'rm -rf "$work"' EXIT
	cd "$work" && mkdir -p lists/partial archives/partial && touch status && sed s/bookworm/trixie/g $sources >new.sources || exit
	apt=(apt-get -qq -o "Dir::Etc::SourceList=$work/new.sources" -o Dir::Etc::SourceParts=- -o "Dir::Cache=$work"
		-o "Dir::State::Lists=$work/lists" -o "Dir::State::Status=$work/status" -o APT::Sandbox::User=root)
	"${apt[@]}" update && "${apt[@]}" install --download-only --no-install-recommends haproxy || exit
	for package in archives/*.deb; do dpkg-deb -x "$package" root || exit; done
	cat >root/haproxy <<-END
		#!/bin/sh
		for lib in "$tool_cache"/haproxy/usr/lib/*-linux-gnu; do
			exec "\$lib"/ld-linux*.so.? --library-path "\$lib" "$tool_cache/haproxy/usr/sbin/haproxy" "\$@"
		done
	END
	chmod +x root/haproxy && mv root "$tool_cache/haproxy"
)

has_javascript_tools() { [[ -d node/client/js/node_modules/oxlint ]]; }

# has_python_tools: whether Debian's Python has what the Python client's checks need.
has_python_tools() {
	/usr/bin/python3 -c 'import importlib.util, sys; sys.exit(not all(map(importlib.util.find_spec, sys.argv[1:])))' \
		aiohttp corsheaders django fastapi flake8 flask flask_cors gevent gunicorn httpx mypy pip pytest rest_framework setuptools tornado uvicorn wheel 2>/dev/null
}

# install_conda NAME SPEC… installs a program that Debian lacks from conda-forge.
install_conda() {
	command -v micromamba >/dev/null && micromamba create -qy -p "$tool_cache/$1" -c conda-forge "${@:2}" >/dev/null
}

# install_npm DIRECTORY installs the packages that the directory locks.
install_npm() {
	cd "$1" || return
	[[ node_modules/.package-lock.json -nt package-lock.json ]] || npm ci --ignore-scripts --no-audit --no-fund >/dev/null
}
