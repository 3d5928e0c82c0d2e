# Tests Assize on real machines, and compares what they build.
name: systems
on: [push, pull_request]
permissions:
  contents: read
defaults:
  run:
    shell: bash
jobs:
  test:
    strategy:
      fail-fast: false
      matrix:
        os: [ubuntu-24.04, ubuntu-24.04-arm, macos-15, macos-15-intel, windows-2025]
    runs-on: ${{ matrix.os }}
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - run: rustup default 1.100.1
      - run: cargo test --locked -p platform
      - run: cargo install --locked --debug --path cli
      - name: Build packages
        run: xargs sh tests/systems/results.sh built <tests/systems/packages.txt >results
      - name: Use a checkout, an installed program and several nodes
        working-directory: ${{ runner.temp }}
        run: |
          bash "$GITHUB_WORKSPACE/tests/systems/checkout.sh"
          export ASSIZE_HOME=$GITHUB_WORKSPACE/built
          assize install lua
          assize store gc
          assize shell lua -- lua -e 'assert(io.open("a", "w")):write("right"):close()'
          grep right a
          assize doctor
          assize demo
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: '${{ matrix.os }}', path: results }
  compare:
    needs: test
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
      - run: diff --from-file ./*/results
