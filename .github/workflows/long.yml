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
    container: golang:1.26-bookworm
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
        uses: actions/upload-artifact@v4
        with:
          name: failed-histories
          path: /tmp/openclaw-explore-*

  mutations:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container: golang:1.26-bookworm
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
