# Makes this repository a builder of a group. `assize group workflow` has written this file.
#
# The branch `mirror` holds the builder's feed, and the secret ASSIZE_KEY its key. Two versions of
# the feed void the key: never force-push the branch, and never upload the workspace. Add no cache and
# no artifact either: any job of the repository can write those, and would then get the key.
name: builder
on:
  schedule:
    - cron: '17 3 * * *'
  workflow_dispatch:
concurrency: builder
permissions: {}
env:
  LINK: "${{ vars.ASSIZE_LINK }}"
  MEMBER: "${{ vars.ASSIZE_MEMBER }}"
jobs:
  build:
    if: vars.ASSIZE_LINK != ''
    runs-on: ubuntu-24.04
    permissions:
      contents: write # for the branch `mirror`
      pages: write # to request the build of its pages
    defaults:
      run:
        shell: bash
    # Together, the time limits leave the last steps room within a job's six hours.
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with:
          path: source
          persist-credentials: false
      - name: Install Assize
        timeout-minutes: 40
        working-directory: source
        run: "cargo install --locked --debug --path cli"
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { ref: mirror, path: mirror, persist-credentials: false }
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
            { rustup default 1.100.1 && packages/rust/rebuild ~/rustc-wasm; } || failed=1
          rm -rf ~/rustc-wasm
          exit "${failed-0}"
      - name: Build
        timeout-minutes: 245
        env: { ASSIZE_LOGINS: '${{ secrets.ASSIZE_LOGINS }}' }
        run: assize group build --as "$MEMBER" --from mirror --for 4h
      # The votes and the new head are pushed even if a package has failed, or the job is cancelled.
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        if: ${{ always() && steps.join.outcome == 'success' }}
        # Only the steps that publish follow, and Git needs the token.
        with: { ref: mirror, path: mirror, persist-credentials: true }
      - name: Sign and push
        id: push
        if: ${{ always() && steps.join.outcome == 'success' }}
        working-directory: mirror
        env:
          KEY: ${{ secrets.ASSIZE_KEY }}
          ASSIZE_LOGINS: ${{ secrets.ASSIZE_LOGINS }}
        run: |
          sign() { printenv KEY | assize push . --key-file - --archives outputs --split; }
          git config user.name builder
          git config user.email builder@example.org
          for pause in 1 10 60; do
            sign
            git add .
            git commit --allow-empty -qm votes
            git push -q && exit
            sleep "$pause"
            # The branch may have moved, for example for a new version of the group. If another
            # job has extended the feed, this one must fail.
            git fetch -q origin mirror || continue
            for home in feeds/*.home; do git diff --quiet HEAD...FETCH_HEAD -- "${home%.home}" || exit; done
            git rebase -q --strategy-option=ours FETCH_HEAD
          done
          exit 1
      # GitHub does not promise to build pages after a push with the job's token.
      - run: gh api --method POST "repos/$GITHUB_REPOSITORY/pages/builds"
        if: ${{ always() && steps.push.outcome == 'success' && github.event.repository.has_pages }}
        continue-on-error: true
        env: { GH_TOKEN: '${{ github.token }}' }
