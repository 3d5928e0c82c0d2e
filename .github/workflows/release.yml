# Turns a tag such as v0.1.0 into a release with all downloads. See docs/contributing/releasing.md.
name: release
on:
  push:
    tags: ['v*']
permissions:
  contents: read
defaults:
  run:
    shell: bash
env:
  # The executables and the installers look for the other files of the release here.
  ADDRESS: ${{ github.server_url }}/${{ github.repository }}/releases/download/${{ github.ref_name }}
jobs:
  executables:
    strategy:
      matrix:
        target: [x86_64-linux, aarch64-linux, x86_64-windows, x86_64-macos, aarch64-macos]
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - name: Compare the tag with the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup default 1.95.0 && .ci/setup cross
      - run: cli/dist/make dist --target ${{ matrix.target }} --address "$ADDRESS"
      - uses: actions/upload-artifact@v6
        with: { name: '${{ matrix.target }}', path: 'dist/assize*' }
  compilers:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - run: rustup default 1.95.0 && cargo install --locked --debug --path cli
      # Each recipe fails unless its files have the pinned hashes.
      - run: packages/rust/rebuild ~/rust && packages/go/rebuild ~/go-wasm
      - run: cli/dist/compilers dist ~/rust ~/go-wasm
      - uses: actions/upload-artifact@v6
        with: { name: compilers, path: dist }
  publish:
    needs: [executables, compilers]
    runs-on: ubuntu-24.04
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/download-artifact@v7
        with: { path: dist, merge-multiple: true }
      - run: cli/dist/finish dist "$ADDRESS"
      - uses: actions/attest-build-provenance@v3
        id: provenance
        with: { subject-path: 'dist/*' }
      - name: Publish
        env:
          GH_TOKEN: ${{ github.token }}
          BUNDLE: ${{ steps.provenance.outputs.bundle-path }}
        run: |
          cp "$BUNDLE" dist/provenance.sigstore.json
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --notes-file dist/INSTALL.md
