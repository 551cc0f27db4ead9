name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call: # from release.yml and long.yml
    inputs:
      long:
        description: Also run the long tests, with more seeds
        type: boolean
        default: false

permissions:
  contents: read

concurrency:
  # github.workflow is the name of the calling workflow, so a push to main does not cancel the long tests, which also run on main.
  group: ci-${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: ${{ inputs.long && 330 || 120 }}
    strategy:
      fail-fast: false
      matrix:
        stage: [packages, processes, stories, simulator, race, lint, caddy]
    # The test script installs Debian 12's packages as root. Its partition and image tests create network namespaces and containers.
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility tests build the released commits
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 26 # the oldest version that the npm package supports; Debian 12 has 18
      - uses: mamba-org/setup-micromamba@v3 # for Kubernetes, Traefik and Python's openai package, which Debian lacks
        if: inputs.long || matrix.stage == 'lint'
        with:
          init-shell: none
      - name: Find the Go version
        id: go
        run: echo "version=$(go env GOVERSION)" >>"$GITHUB_OUTPUT"
      # An entry never changes, so it mainly saves the dependencies and the old releases. Each stage compiles different ones.
      - uses: actions/cache@v5
        with:
          path: |
            /go/pkg/mod
            ~/.cache/go-build
            ~/.cache/openclaw-edge/lint
            ~/.cache/openclaw-edge/releases
          key: ${{ steps.go.outputs.version }}-${{ matrix.stage }}-${{ hashFiles('go.sum', 'cmd/caddy/go.sum', 'testnet/*/go.sum', 'testnet/internal/released/released.go') }}
          restore-keys: ${{ steps.go.outputs.version }}-${{ matrix.stage }}-
      - name: Test
        env:
          OPENCLAW_LONG: ${{ inputs.long && '1' || '' }}
        run: |
          git config --global --add safe.directory "$PWD"
          .ci/run ${{ matrix.stage }}

  stress:
    if: github.event_name == 'pull_request'
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    container:
      image: golang:1.27-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # for the merge base
          persist-credentials: false
      - name: Repeat the changed tests under load
        run: |
          git config --global --add safe.directory "$PWD"
          bash testnet/test.sh stress "origin/$GITHUB_BASE_REF"

  vet-macos:
    runs-on: ubuntu-24.04
    timeout-minutes: 30
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Check that all code and tests compile for macOS
        env:
          GOOS: darwin
          GOARCH: arm64
        run: for module in . cmd/caddy testnet/chart testnet/envoy testnet/recipes; do go -C "$module" vet ./...; done
