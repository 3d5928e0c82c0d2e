// curl with Mbed TLS, Debian's fixes and Mozilla's root certificates.
function(assize, packages) packages.sh.program {
  local this = self,
  local tools = packages.tools,
  local unix = packages.unix,
  name:: 'curl',
  version:: '8.14.1',
  description:: 'Transfers data with HTTP, HTTPS, FTP and other protocols',
  license:: 'curl AND MPL-2.0',
  homepage:: 'https://curl.se/',
  updates:: 'debian:curl',
  archive:: {
    debian: 'curl/curl_8.14.1.orig.tar.gz',
    hash: 'sha256:6766ada7101d292b42b8b15681120acd68effa4a9660935853cf6d61f0d984d4',
  },
  fixes:: { [it]: packages.sources.revisions.curl[it] for it in ['debian', 'hash'] },
  debianRevision:: packages.sources.revisions.curl + this.fixes,
  // A directory with cacert.pem. This copy of the list is more recent than Debian's.
  certificates:: packages.sources.describe(tools.unpack({
    name: 'root-certificates',
    archive: assize.fetch({
      pypi: 'certifi==2026.10.19.post1',
      hash: 'sha256:1324c476b4811eff41a8bc2122cd0bbd4d9c7234c725446d99ab1612b3a7fdd2',
    }),
    strip: 1,
    only: ['cacert.pem'],
  }), { license: 'MPL-2.0' }),

  buildSystem:: 'make',
  exceptions:: false,
  sockets:: true,
  access:: {
    connect: ['*'],
    // On Debian, the first directory consists of symlinks into the others.
    read: ['/etc/ssl/certs', '/usr/local/share/ca-certificates', '/usr/share/ca-certificates'],
    env: unix.words(|||
      PWD SSL_CERT_DIR SSL_CERT_FILE ALL_PROXY FTP_PROXY HTTPS_PROXY NO_PROXY all_proxy ftp_proxy http_proxy https_proxy
      no_proxy
    |||),
  },
  dependencies:: [packages.mbedtls, packages.zlib],
  inputs:: { certificates: this.certificates },
  // `--with-ca-embed` would need Perl to write this file.
  preparePhase:: |||
    printf '%s\n' 'const unsigned char curl_ca_embed[] = {' '#embed "/in/certificates/cacert.pem"' ', 0};' >src/tool_ca_embed.c
    # A component cannot turn off the terminal's echo, so Assize reads the line. `assize run` has no such file.
    sed -i 's|^  int fd = open("/dev/tty", O_RDONLY);|  int hidden = open("/dev/password", O_RDONLY), fd = hidden < 0 ? open("/dev/tty", O_RDONLY) : hidden;|' src/tool_getpass.c
    sed -i 's/^  disabled = ttyecho(FALSE, fd);/if (!(disabled = hidden >= 0) \&\& (fd || isatty(fd))) fputs("Warning: what you type is visible\\n", tool_stderr);/' src/tool_getpass.c
    [ "$(grep -c hidden src/tool_getpass.c)" = 2 ]
    # A socket counts as readable until a read finds nothing, so each idle connection would seem to have stray data.
    sed -i 's/^  [*]input_pending = TRUE;/return recv(ctx->sock, (char[1]){0}, 1, 0) < 0 \&\& errno == EAGAIN;/' lib/cf-socket.c
    grep -q '^return recv' lib/cf-socket.c
  |||,
  configureFlags:: ['--with-mbedtls', '--with-zlib', '--enable-ipv6', 'CPPFLAGS=-DCURL_CA_EMBED'] +
                   unix.paths('--without-%s', 'ca-bundle ca-path libpsl') +
                   unix.paths('--disable-%s', 'docs socketpair threaded-resolver unix-sockets'),
  buildPhase:: 'make -C lib libcurl.la; make -C src curl',
  installPhase:: 'mkdir /out/bin; cp src/curl /out/bin',

  check:: packages.wasip2.check(this, ['libcurl/' + this.version, 'mbedTLS', 'ISRG Root X1']),
}
