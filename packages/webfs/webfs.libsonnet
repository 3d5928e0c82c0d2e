function(assize, packages) packages.sh.program {
  local this = self,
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
  patches:: [assize.source('wasi.patch')],

  buildSystem:: 'make',
  exceptions:: false,
  sockets:: true,
  access:: { listen: ['127.0.0.1:8000'], read: ['/etc/mime.types'], env: ['PWD'] },
  env:: { CFLAGS: '-O2' },
  // No signal handler can flush the log at the end.
  preparePhase:: "sed -i 's/^\\(int *flushlog *=\\) 0/\\1 1/' webfsd.c; grep -q '^int *flushlog *= 1' webfsd.c",

  check:: packages.wasip2.check(this, ['webfs/' + this.version]),
}
