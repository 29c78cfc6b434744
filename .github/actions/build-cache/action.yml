name: Build cache
description: Keeps the optimised programs between runs. .ci/build checks that they match its sources, flags and toolchain.

runs:
  using: composite
  steps:
    - id: toolchain
      shell: bash
      run: |
        echo "CI_CACHE=$GITHUB_WORKSPACE/.build-cache" >>"$GITHUB_ENV"
        echo "checksum=$(swift --version 2>&1 | sha256sum | cut -c 1-16)" >>"$GITHUB_OUTPUT"
    - uses: actions/cache@v4
      with:
        path: .build-cache/builds/release
        key: release-${{ steps.toolchain.outputs.checksum }}-${{ hashFiles('.ci/build', 'Package.swift', 'openapi/openapi.json', 'Sources/**', '!Sources/Manual/**') }}
