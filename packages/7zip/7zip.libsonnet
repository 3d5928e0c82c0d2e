function(assize, packages) packages.sh.program {
  name:: '7zz',
  version:: '25.01',
  description:: 'Creates 7z and zip archives, and extracts dozens of formats (7-Zip)',
  license:: 'LGPL-2.1-or-later AND BSD-2-Clause AND BSD-3-Clause',
  homepage:: 'https://www.7-zip.org/',
  updates:: 'debian:7zip',
  archive:: {
    debian: '7zip/7zip_25.01+dfsg.orig.tar.xz',
    hash: 'sha256:077c424cd50001e2be8847892522bc83e807e0b9448af1b69512c03d769c88ef',
  },
  hasTopDirectory:: false,
  patches:: [assize.source('memory.patch')],
  exceptions:: true,
  // Debian's archive lacks the decoders for RAR, which are not free.
  makeFlags:: packages.unix.words('-C CPP/7zip/Bundles/Alone2 -f makefile.gcc ST_MODE=1 DISABLE_RAR=1 CFLAGS_WARN_WALL='),
  local this = self,
  check:: packages.sh.run({
    name: '7zz-check',
    inputs: { package: this },
    script: |||
      mkdir a && seq 50000 >a/numbers
      for archive in a.7z a.zip; do
        7zz a -psecret $archive a
        7zz x -psecret -so $archive | cmp - a/numbers
        if 7zz t -pwrong $archive; then exit 1; fi
      done
      gzip <a/numbers | 7zz x -si -so -tgzip | cmp - a/numbers
    |||,
  }),
}
