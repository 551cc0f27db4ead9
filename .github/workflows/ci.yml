name: CI

on:
  pull_request:
  workflow_call: # from release.yml

permissions:
  contents: read

concurrency:
  group: ci-${{ github.ref }}
  cancel-in-progress: true

jobs:
  test:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The test script installs Debian 12's packages as root. Its partition and image tests create network namespaces and containers.
    container:
      image: golang:1.26-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0 # the compatibility tests build the released commits
          persist-credentials: false
      - uses: actions/setup-node@v5
        with:
          node-version: 20 # the oldest version that the npm package supports; Debian 12 has 18
      - name: Test
        run: |
          git config --global --add safe.directory "$PWD"
          .ci/run
