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
    # Together, the time limits leave the last step room within a job's six hours.
    steps:
      - uses: actions/checkout@v5
        with:
          path: source
          persist-credentials: false
      - uses: actions/cache/restore@v5
        id: cached
        with:
          path: ~/.*/bin/assize
          key: assize-${{ hashFiles('source/**', '!source/.git/**') }}
      - name: Install Assize
        if: steps.cached.outputs.cache-hit != 'true'
        timeout-minutes: 40
        working-directory: source
        run: "cargo install --locked --debug --path cli"
      - uses: actions/cache/save@v5
        if: steps.cached.outputs.cache-hit != 'true'
        with:
          path: ~/.*/bin/assize
          key: ${{ steps.cached.outputs.cache-primary-key }}
      - uses: actions/checkout@v5
        with: { ref: mirror, path: mirror, persist-credentials: false }
      # The machine code of the compilers.
      - uses: actions/cache@v5
        with:
          path: ~/.cache/assize/modules
          key: code-${{ steps.cached.outputs.cache-primary-key }}-${{ hashFiles('mirror/group/*') }}
      # The branch has the document too, in case the link's mirror is down.
      - name: Join
        id: join
        env: { ASSIZE_LOGINS: '${{ secrets.ASSIZE_LOGINS }}' }
        run: assize join "$LINK" --yes || assize join "$(printf '%s\n' mirror/group/* | sort -V | tail -n 1)" --yes
      - name: Get the compilers
        working-directory: source
        continue-on-error: true
        timeout-minutes: 50
        env: { ASSIZE_LOGINS: '${{ secrets.ASSIZE_LOGINS }}' }
        run: |
          assize build --builtin --no-substitute go.toolchain || packages/go/rebuild ~/go-wasm || failed=1
          assize build --builtin --no-substitute rust.rustc rust.libraries ||
            { rustup default 1.95.0 && packages/rust/rebuild ~/rustc-wasm; } || failed=1
          rm -rf ~/rustc-wasm
          exit "${failed-0}"
      - name: Build
        timeout-minutes: 245
        env: { ASSIZE_LOGINS: '${{ secrets.ASSIZE_LOGINS }}' }
        run: assize group build --as "$MEMBER" --from mirror --for 4h
      # The votes and the new head are pushed even if a package has failed, or the job is cancelled.
      - uses: actions/checkout@v5
        if: ${{ always() && steps.join.outcome == 'success' }}
        with: { ref: mirror, path: mirror }
      - name: Sign and push
        if: ${{ always() && steps.join.outcome == 'success' }}
        working-directory: mirror
        env:
          KEY: ${{ secrets.ASSIZE_KEY }}
          ASSIZE_LOGINS: ${{ secrets.ASSIZE_LOGINS }}
        run: |
          printenv KEY | assize push . --key-file - --archives outputs --split
          git add .
          git -c user.name=builder -c user.email=builder@example.org commit --allow-empty -qm votes
          git push -q || { sleep 10; git push -q; } || { sleep 60; git push -q; }
