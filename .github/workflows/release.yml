# Turns a tag such as v0.1.0 into a release with all downloads. Started by hand, it publishes nothing, and
# leaves the files in the artifact `release`. See docs/contributing/releasing.md.
name: release
on:
  push:
    tags: ['v*']
  workflow_dispatch:
permissions:
  contents: read
defaults:
  run:
    shell: bash
env:
  # The executables and the installers look for the other files of the release here.
  ADDRESS: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
  PREVIOUS_ADDRESS: ${{ github.server_url }}/${{ github.repository }}/releases/latest/download
jobs:
  version:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - name: Compare the tag with the version
        if: ${{ github.event_name == 'push' }}
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
  executables:
    needs: version
    strategy:
      matrix:
        target: [x86_64-linux, aarch64-linux, x86_64-windows, x86_64-macos, aarch64-macos]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - run: rustup default 1.100.1 && .ci/setup cross
      - run: cli/dist/job dist executables "$TARGET"
        env: { TARGET: '${{ matrix.target }}' }
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: '${{ matrix.target }}', path: 'dist/assize*' }
  # A job ends after six hours, which is too little for all recipes together.
  compilers:
    needs: version
    strategy:
      matrix:
        part: [rust, llvm, go, earlier]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - run: rustup default 1.100.1
      - run: cli/dist/job dist compilers "$PART"
        env: { PART: '${{ matrix.part }}' }
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: 'compilers-${{ matrix.part }}', path: dist }
  # Assize builds these itself, so anyone can reproduce them.
  reproducible:
    needs: compilers
    strategy:
      matrix:
        target: [x86_64-linux-musl, aarch64-linux-musl]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { pattern: 'compilers-{rust,llvm}', path: dist, merge-multiple: true }
      - run: rustup default 1.100.1
      - run: cli/dist/job dist executables "$TARGET"
        env: { TARGET: '${{ matrix.target }}' }
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: '${{ matrix.target }}', path: 'dist/assize*' }
  collect:
    needs: [executables, compilers, reproducible]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { path: dist, merge-multiple: true }
      - run: cli/dist/job dist finish
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: release, path: dist }
  publish:
    needs: collect
    if: ${{ github.event_name == 'push' }}
    runs-on: ubuntu-24.04
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { name: release, path: dist }
      - uses: actions/attest-build-provenance@96278af6caaf10aea03fd8d33a09a777ca52d62f # v3.2.0
        id: provenance
        # In a private repository, attestations need GitHub's Enterprise plan.
        if: ${{ !github.event.repository.private }}
        with: { subject-path: 'dist/*' }
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          BUNDLE: ${{ steps.provenance.outputs.bundle-path }}
        run: |
          [ -z "$BUNDLE" ] || cp "$BUNDLE" dist/provenance.sigstore.json
          cli/dist/job dist upload "$GITHUB_REF_NAME"
