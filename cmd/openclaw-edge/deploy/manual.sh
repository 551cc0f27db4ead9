#!/usr/bin/env bash
# Copies the manual, and the pages and deployment files that it refers to, into a new directory. release.sh uses it.
#
#   bash cmd/openclaw-edge/deploy/manual.sh DIR
#
# The files keep their paths, so that relative links and the manual's commands need no rewriting.
set -euo pipefail
mkdir "${1:?missing output directory; usage: manual.sh DIR}"
out=$(cd "$1" && pwd)
cd "$(dirname "$0")/../../.."

# Patterns instead of whole directories, because trying an example leaves tokens and dependencies next to it.
deploy=cmd/openclaw-edge/deploy
files=(
	README.md .github/*.md {node/internal/frontend,testnet}/page/testdata/*.png node/internal/frontend/httpapi/openapi.yaml
	alerts/rules/*.yml alerts/alertmanager/{*.yml,templates/*.tmpl} alerts/grafana/*.json
	"$deploy"/{Caddyfile,*.cfg,*.conf,*.lua,*.service,*.yaml}
	"$deploy"/chart/{*.json,*.yaml,rules/*.yml,templates/*}
	"$deploy"/{example/*.yaml,litellm/*.py,worker/*.{js,json,toml}}
)
{
	printf '%s\n' "${files[@]}"
	find alerts cmd crdt gossip node persist testnet \( -name node_modules -o -name '.*' \) -prune -o -name '*.md' -print
} | tar -cf - -T - | tar -xf - -C "$out"
chmod -R u=rwX,go=rX "$out"
