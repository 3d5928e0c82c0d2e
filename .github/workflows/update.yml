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
  # This job handles foreign files, so it cannot write to the repository.
  update:
    runs-on: ubuntu-24.04
    steps:
      - uses: actions/checkout@v5
        with: { persist-credentials: false }
      - uses: actions/cache/restore@v4
        with: { path: ~/.cache/assize-tests, key: 'stores-${{ github.run_id }}', restore-keys: stores- }
      - run: rustup default 1.95.0 && rm -f ~/.cache/assize-tests/update.json
      # The next run continues the builds of one that is too long.
      - run: packages/update --summary ~/summary.md
        timeout-minutes: 330
      - if: ${{ !cancelled() }}
        uses: actions/cache/save@v4
        with: { path: ~/.cache/assize-tests, key: 'stores-${{ github.run_id }}' }
      - if: ${{ !cancelled() }}
        run: mkdir ~/proposal && tee ~/proposal/summary.md < ~/summary.md >> "$GITHUB_STEP_SUMMARY" && git diff > ~/proposal/diff
      - if: ${{ !cancelled() }}
        uses: actions/upload-artifact@v4
        with: { name: proposal, path: ~/proposal }
  propose:
    needs: update
    if: ${{ !cancelled() }}
    runs-on: ubuntu-24.04
    permissions:
      contents: write
      pull-requests: write
    env:
      GH_TOKEN: ${{ github.token }}
      TITLE: 'packages: update the sources'
    steps:
      - uses: actions/checkout@v5
      - uses: actions/download-artifact@v5
        with: { name: proposal, path: ~/proposal }
      - run: |
          [ -s ~/proposal/diff ] || exit 0
          git switch -c update-sources && git apply --index ~/proposal/diff
          git -c user.name=github-actions -c user.email=github-actions@users.noreply.github.com commit -m "$TITLE"
          git push --force --set-upstream origin update-sources
          gh pr create --title "$TITLE" --body-file ~/proposal/summary.md || gh pr edit --body-file ~/proposal/summary.md
