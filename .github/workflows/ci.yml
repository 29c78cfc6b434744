name: CI

on:
  push:
    branches: [main]
  pull_request:
  workflow_call:

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: ${{ github.event_name == 'pull_request' }}

jobs:
  test:
    runs-on: ubuntu-latest
    timeout-minutes: 90
    container:
      image: swift:6.3-bookworm
      # The tests mount small file systems and create network namespaces. --init reaps the processes that they orphan.
      options: --privileged --init
    steps:
      - uses: actions/checkout@v4
        with:
          persist-credentials: false
      - uses: ./.github/actions/build-cache
      - run: bash .ci/run
      - uses: actions/upload-artifact@v4
        if: failure()
        with:
          name: node-logs
          path: /tmp/parley-*/**/*.log

  client-interfaces:
    runs-on: ubuntu-latest
    timeout-minutes: 20
    container: swift:6.3-bookworm
    steps:
      - uses: actions/checkout@v4
        with:
          fetch-depth: 0 # for the sources of the previous release
          persist-credentials: false
      - run: git config --global --add safe.directory "$GITHUB_WORKSPACE"
      - run: bash .ci/setup python3-venv && bash Tests/EndToEnd/client-interfaces.sh
