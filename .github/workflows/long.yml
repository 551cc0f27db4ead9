name: Long tests and mutations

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
