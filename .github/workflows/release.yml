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
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - name: Compare the tag with the version
        run: grep -qxF "version = \"${GITHUB_REF_NAME#v}\"" Cargo.toml
      - run: rustup default 1.100.1 && .ci/setup cross
      - run: cli/dist/make dist --target "$TARGET" --address "$ADDRESS"
        env: { TARGET: '${{ matrix.target }}' }
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: '${{ matrix.target }}', path: 'dist/assize*' }
  compilers:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - run: rustup default 1.100.1 && cargo install --locked --debug --path cli
      # Each recipe fails unless its files have the pinned hashes.
      - run: packages/rust/rebuild ~/rust && packages/prepared/rebuild ~/prepared && packages/go/rebuild ~/go-wasm
      - run: packages/llvm/rebuild ~/llvm
      - run: cli/dist/compilers dist ~/rust ~/prepared ~/llvm ~/go-wasm
      - run: cli/dist/earlier-compilers dist
        env: { ASSIZE_RELEASE_URL: '${{ github.server_url }}/${{ github.repository }}/releases/latest/download' }
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: compilers, path: dist }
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
        with: { name: compilers, path: '${{ runner.temp }}/compilers' }
      - run: rustup default 1.100.1 && cargo install --locked --debug --path cli
      - name: Build with the compilers of this release
        env: { TARGET: '${{ matrix.target }}', ASSIZE_RELEASE_URL: 'http://127.0.0.1:8017' }
        run: |
          cli/dist/finish "$RUNNER_TEMP/compilers" "$ASSIZE_RELEASE_URL"
          python3 -m http.server --bind 127.0.0.1 --directory "$RUNNER_TEMP/compilers" 8017 &
          cli/dist/make dist --target "$TARGET" --address "$ADDRESS"
      - uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: '${{ matrix.target }}', path: 'dist/assize*' }
  publish:
    needs: [executables, compilers, reproducible]
    runs-on: ubuntu-24.04
    permissions:
      attestations: write
      contents: write
      id-token: write
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { path: dist, merge-multiple: true }
      - run: cli/dist/finish dist "$ADDRESS"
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
          gh release create "$GITHUB_REF_NAME" dist/* --verify-tag --notes-file dist/INSTALL.md
