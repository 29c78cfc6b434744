name: Nightly

on:
  schedule:
    - cron: "17 2 * * *"
  workflow_dispatch:

permissions:
  contents: read

concurrency: nightly

defaults:
  run:
    shell: bash

env:
  WARNINGS_AS_ERRORS: "1"

jobs:
  oldest-swift:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    container:
      image: swift:6.2-bookworm
      options: --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - run: bash .ci/setup && bash .ci/test
      - run: bash .ci/build

  build:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container: swift:6.3-bookworm
    outputs:
      suites: ${{ steps.list.outputs.suites }}
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/build-cache
      - run: bash .ci/setup && bash .ci/build && bash .ci/build planted
      # An artifact does not keep file modes.
      - run: tar -cf programs.tar .build-cache/builds
      - uses: actions/upload-artifact@v4
        with:
          name: programs
          path: programs.tar
          retention-days: 7
      - id: list
        run: |
          suites=$(bash .ci/extended --list | jq -Rnc '[inputs] - ["containers"]')
          echo "suites=$suites" >>"$GITHUB_OUTPUT"

  extended:
    needs: build
    name: ${{ matrix.suite }}
    runs-on: ubuntu-latest
    # GitHub's maximum. Each suite has its own limit in .ci/stages.
    timeout-minutes: 360
    strategy:
      fail-fast: false
      max-parallel: 10
      matrix:
        suite: ${{ fromJSON(needs.build.outputs.suites) }}
    container:
      image: swift:6.3-bookworm
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # earlier releases are built from the history
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/setup
      - uses: mamba-org/setup-micromamba@v2
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - uses: actions/download-artifact@v4
        with:
          name: programs
          path: .build-nightly
      - run: tar -xf .build-nightly/programs.tar
      - run: bash .ci/extended "$SUITE"
        env:
          CI_CACHE: .build-cache
          SCALE: "3" # for simulate-long
          SUITE: ${{ matrix.suite }}
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: node-logs-${{ strategy.job-index }}
          path: /tmp/parley-*/**/*.log

  # Outside a container, for the runner's Docker engine, and as root, to kill a container's process.
  containers:
    runs-on: ubuntu-latest
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      # The image contains its own build, so this suite runs no PARLEY_BIN.
      - run: sudo env CI=true PARLEY_BIN=/bin/false bash .ci/extended containers
