# Makes this repository a builder of a group. `assize group workflow` has written this file.
#
# The branch `mirror` holds the builder's feed, and the secret ASSIZE_KEY its key. Two versions of
# the feed void the key: never force-push the branch, and never upload the workspace.
name: builder
on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:
concurrency: builder
permissions:
  contents: write
env:
  LINK: "${{ vars.ASSIZE_LINK }}"
  MEMBER: "${{ vars.ASSIZE_MEMBER }}"
jobs:
  build:
    if: vars.ASSIZE_LINK != ''
    runs-on: ubuntu-latest
    defaults:
      run:
        shell: bash
    steps:
      - uses: actions/checkout@v5
        with: { path: source, persist-credentials: false }
      - name: Install Assize
        working-directory: source
        run: "cargo install --locked --debug --path cli"
      - uses: actions/checkout@v5
        with: { ref: mirror, path: mirror, persist-credentials: false }
      # The branch has the document too, in case the link's mirror is down.
      - name: Join
        id: join
        run: assize join "$LINK" --yes || assize join "$(printf '%s\n' mirror/group/* | sort -V | tail -n 1)" --yes
      - name: Get the compilers
        working-directory: source
        continue-on-error: true
        run: |
          assize build --builtin --no-substitute go.toolchain || packages/go/rebuild ~/go-wasm
          assize build --builtin --no-substitute rust.rustc rust.libraries ||
            { rustup default 1.95.0 && packages/rust/rebuild ~/rustc-wasm; }
      - name: Build
        run: assize group build --as "$MEMBER" --for 4h
      # The votes and the new head are pushed even if a package has failed.
      - uses: actions/checkout@v5
        if: ${{ !cancelled() && steps.join.outcome == 'success' }}
        with: { ref: mirror, path: mirror }
      - name: Sign and push
        if: ${{ !cancelled() && steps.join.outcome == 'success' }}
        working-directory: mirror
        env:
          KEY: ${{ secrets.ASSIZE_KEY }}
        run: |
          printenv KEY | assize push . --key-file - --archives outputs
          # GitHub would refuse the whole commit. Another mirror must have these archives.
          find . -name '*.zst' -size +99M -print -delete
          git add .
          git -c user.name=builder -c user.email=builder@example.org commit --allow-empty -qm votes
          git push -q
