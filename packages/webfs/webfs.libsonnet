// webfs, with Debian's fixes.
function(assize, packages) packages.sh.program {
  local this = self,
  local unix = packages.unix,
  name:: 'webfsd',
  version:: '1.21',
  description:: 'Serves the files of a directory with HTTP',
  license:: 'GPL-2.0-or-later',
  homepage:: 'https://linux.bytesex.org/misc/webfs.html',
  updates:: 'debian:webfs',
  archive:: {
    debian: 'webfs/webfs_1.21+ds1.orig.tar.gz',
    hash: 'sha256:98c1cb93473df08e166e848e549f86402e94a2f727366925b1c54ab31064a62a',
  },
  src:: unix.withFixes(
    'webfs',
    super.src,
    {
      debian: 'webfs/webfs_1.21+ds1-16.debian.tar.xz',
      hash: 'sha256:3aa6d8fe1f6a81c9b9867faa756426cd03ad36f5e025555f7302eb85db46ec4b',
    },
    unix.paths('%s.diff', |||
      00_no_strip 10_manpage 30_socketinfo 32_no_cloexec 40_request_c 50_quote_call 55_sockopt_v6only 60_error_trapping
      63_gnutls 66_further_gnutls 68_large_files 70_group_access 75_hardening_flags 80_cve_2013_0347 82_kfreebsd
      85_conditional_gcrypt
    |||),
  ),
  patches:: [assize.source('wasi.patch')],

  sockets:: true,
  access:: { listen: ['127.0.0.1:8000'], read: ['/etc/mime.types'], env: ['PWD'] },
  env:: { CFLAGS: '-O2' },
  // No signal handler can flush the log at the end.
  preparePhase:: "sed -i 's/^\\(int *flushlog *=\\) 0/\\1 1/' webfsd.c; grep -q '^int *flushlog *= 1' webfsd.c",

  check:: packages.wasip2.check(this, ['webfs/' + this.version]),
}
