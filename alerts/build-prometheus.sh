#!/bin/bash
# Usage: alerts/build-prometheus.sh DIRECTORY
#
# Builds prometheus, promtool, alertmanager and amtool in newer versions than Debian has. The tests use them if the
# directory comes first on the PATH. This Prometheus has no web interface, and no service discovery for clouds.
set -euo pipefail

prometheus=v0.316.0  # the module version of Prometheus 3.16.0
alertmanager=v0.31.1 # the last that go install can build

mkdir -p "${1:?usage: $0 DIRECTORY}"
GOBIN=$(cd "$1" && pwd)
export GOBIN CGO_ENABLED=0
flags=(-gcflags='all=-l -dwarf=false' -ldflags=-w) # compiles faster

scratch=$(mktemp -d)
trap 'rm -r "$scratch"' EXIT
cd "$scratch"

# go install PACKAGE@VERSION rejects the go.mod of Prometheus, so it is built as a tool of another module.
go mod init scratch
go get -tool github.com/prometheus/prometheus/cmd/{prometheus,promtool}@$prometheus
go install "${flags[@]}" -tags=remove_all_sd tool
go install "${flags[@]}" github.com/prometheus/alertmanager/cmd/{alertmanager,amtool}@$alertmanager
