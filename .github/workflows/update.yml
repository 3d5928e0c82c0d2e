# Proposes the newest sources of the package set for review. See packages/sources/README.md.
name: update
on:
  schedule:
    - cron: '23 4 * * *'
  workflow_dispatch:
concurrency: update
permissions:
  contents: read
jobs:
  # This job handles foreign files, so it cannot write to the repository. It can write to the cache,
  # which no job with a key may therefore read.
  update:
    # A builder's fork has schedules too.
    if: ${{ !github.event.repository.fork }}
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { persist-credentials: false }
      - uses: actions/cache/restore@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with: { path: ~/.cache/assize-tests, key: 'stores-${{ github.run_id }}', restore-keys: stores- }
      - run: rustup default 1.100.1 && rm -f ~/.cache/assize-tests/update.json
      # The next run continues the builds of one that is too long.
      - run: packages/update --summary ~/summary.md
        timeout-minutes: 330
      - if: ${{ !cancelled() }}
        uses: actions/cache/save@27d5ce7f107fe9357f9df03efb73ab90386fccae # v5.0.5
        with: { path: ~/.cache/assize-tests, key: 'stores-${{ github.run_id }}' }
      - if: ${{ !cancelled() }}
        run: mkdir ~/proposal && tee ~/proposal/summary.md < ~/summary.md >> "$GITHUB_STEP_SUMMARY" && git diff > ~/proposal/diff
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@b7c566a772e6b6bfb58ed0dc250532a479d7789f # v6.0.0
        with: { name: proposal, path: ~/proposal }
  propose:
    needs: update
    if: ${{ !cancelled() && needs.update.result != 'skipped' }}
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      pull-requests: write
    env:
      GH_TOKEN: ${{ github.token }}
      TITLE: 'packages: update the sources'
    steps:
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # Git needs the token, and this job runs nothing from the proposal.
        with: { persist-credentials: true }
      - uses: actions/download-artifact@37930b1c2abaa49bbe596cd826c3c89aef350131 # v7.0.0
        with: { name: proposal, path: ~/proposal }
      - run: |
          [ -s ~/proposal/diff ] || exit 0
          git switch -c update-sources
          git apply --index --include='packages/*' --include=docs/catalogue.md --include=tests/proved.txt ~/proposal/diff
          git -c user.name=github-actions -c user.email=github-actions@users.noreply.github.com commit -m "$TITLE"
          git push --force --set-upstream origin update-sources
          gh pr create --title "$TITLE" --body-file ~/proposal/summary.md || gh pr edit --body-file ~/proposal/summary.md
