# Builds every commit of this repository for a group. `assize group workflow` has written this file.
#
# The branch `mirror` holds the job's feed, and the secret ASSIZE_KEY its key. Never force-push that
# branch, because two versions of the feed void the key. Add no trigger for pull requests, no cache and
# no artifact, because each would let a fork's code reach the key.
name: commits
on:
  push:
    # A merge queue pushes the commits of forks, and Dependabot's pushes get no secrets.
    branches-ignore: [mirror, 'gh-readonly-queue/**', 'dependabot/**']
    tags: ['v*']
  # The job's votes count only while it keeps signing, also in a week without commits.
  schedule:
    - cron: '43 4 * * *'
permissions: {}
env:
  LINK: @link@
  PACKAGE: @package@
defaults:
  run:
    shell: bash
jobs:
  build:@condition@
    runs-on: ubuntu-24.04
    # Only one job at a time may extend the feed. Without the queue, a push would cancel a waiting job.
    concurrency: { group: builder, queue: max }
    permissions:
      contents: write # for the branch `mirror`
      pages: write # to request the build of its pages
    steps:
      # This comes before the checkout, so that nothing in a commit runs outside the sandbox.
      - name: Install Assize
        run: @install@
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { path: source, submodules: recursive, lfs: true, persist-credentials: false }
      - name: Build
        working-directory: source
        env: { ASSIZE_LOGINS: '${{ secrets.ASSIZE_LOGINS }}' }
        run: |
          assize join "$LINK" --yes
          assize build "$PACKAGE" --share
          if [ "$GITHUB_REF_TYPE" = tag ]; then
            assize publish "$PACKAGE" --version "${GITHUB_REF_NAME#v}" --hidden
          fi
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        # Only the step that publishes follows, and Git needs the token.
        with: { ref: mirror, path: mirror, persist-credentials: true }
      - name: Sign and push
        working-directory: mirror
        env:
          KEY: ${{ secrets.ASSIZE_KEY }}
          ASSIZE_LOGINS: ${{ secrets.ASSIZE_LOGINS }}
          READERS: ${{ github.event.repository.visibility == 'public' && 'public' || 'private' }}
        run: |
          sign() { printenv KEY | assize push . --key-file - --archives @archives@ --sources="$READERS" --split; }
@publish@
      # GitHub does not promise to build pages after a push with the job's token.
      - run: gh api --method POST "repos/$GITHUB_REPOSITORY/pages/builds"
        if: github.event.repository.has_pages
        continue-on-error: true
        env: { GH_TOKEN: '${{ github.token }}' }
  # This job has no key and builds nothing, so it gets only bytes on which the members agree.
  release:
    needs: build
    if: github.ref_type == 'tag'
    runs-on: ubuntu-24.04
    permissions:
      contents: write # for the release
    steps:
      - name: Install Assize
        run: @install@
      - uses: actions/checkout@fbc6f3992d24b796d5a048ff273f7fcc4a7b6c09 # v5.1.0
        with: { path: source, submodules: recursive, lfs: true, persist-credentials: false }
      - name: Wait for the members
        working-directory: source
        env: { ASSIZE_LOGINS: '${{ secrets.ASSIZE_LOGINS }}' }
        run: |
          assize join "$LINK" --yes
          assize fetch "$PACKAGE" --wait 18000 -o ../dist
      - name: Release
        env: { GH_TOKEN: '${{ github.token }}', GH_REPO: '${{ github.repository }}' }
        run: |
          tar -czf dist.tar.gz dist
          # A tag that was made on GitHub's page already has its release.
          gh release view "$GITHUB_REF_NAME" >/dev/null || gh release create "$GITHUB_REF_NAME" --generate-notes
          gh release upload "$GITHUB_REF_NAME" dist.tar.gz --clobber
