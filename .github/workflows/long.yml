name: Long tests, new seeds and mutations

on:
  schedule:
    - cron: "17 3 * * 1"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  long:
    uses: ./.github/workflows/ci.yml
    with:
      long: true

  explore:
    runs-on: ubuntu-24.04
    timeout-minutes: 150
    container: golang:1.27-bookworm
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Play the randomized tests on new seeds
        run: |
          git config --global --add safe.directory "$PWD"
          bash testnet/test.sh explore 120
      - name: Keep the output of the failures
        if: failure()
        uses: actions/upload-artifact@v7
        with:
          name: failed-histories
          path: /tmp/openclaw-explore-*

  prometheus3:
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: golang:1.27-bookworm
      options: --privileged --init
    env:
      TESTNET_NO_SKIPS: "1"
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Build Prometheus 3 and Alertmanager
        run: |
          git config --global --add safe.directory "$PWD"
          apt-get update -q && apt-get install -qy --no-install-recommends caddy haproxy iproute2 jq redis-server systemd
          bash alerts/build-prometheus.sh /usr/local/bin
      - name: Follow the tutorial
        run: go test -v -timeout 30m -run 'TestCommandsOfTheDocumentsWork/tutorial' ./cmd/openclaw-edge
      - name: Test the rules, and run the drill
        run: OPENCLAW_TIER=full go test -timeout 90m ./alerts/...

  mutations:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container: golang:1.27-bookworm
    strategy:
      fail-fast: false
      matrix:
        include:
          - {package: ./node/internal/tests/model, tests: TestModelDetectsMutations}
          - {package: ./testnet/sim, tests: Breakages}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - name: Break each rule, and expect a failure
        env:
          OPENCLAW_LONG: "1"
        run: go test -tags mutations -v -timeout 5h -run ${{ matrix.tests }} ${{ matrix.package }}
