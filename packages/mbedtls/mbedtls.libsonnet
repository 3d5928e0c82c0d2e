// Mbed TLS without its own sockets, so that one library serves both versions of WASI.
function(assize, packages) packages.sh.library {
  local this = self,
  name:: 'mbedtls',
  buildSystem:: 'make',
  exceptions:: false,
  version:: '3.6.7',
  description:: 'A library for TLS, certificates and cryptography',
  license:: 'Apache-2.0 OR GPL-2.0-or-later',
  homepage:: 'https://www.trustedfirmware.org/projects/mbed-tls/',
  updates:: 'debian:mbedtls',
  // The 3.6.6 of Debian 13 lacks security fixes, and refuses servers that use RSA-PSS with TLS 1.2.
  archive:: {
    debian: 'mbedtls/mbedtls_3.6.7.orig.tar.bz2',
    hash: 'sha256:a7e8bcbec0e6f761b4af24f25677626b35f762f68eef79c08677a363212d11f6',
  },
  src:: packages.sources.unpack(this, ['!tests/**']),
  inputs:: { entropy: assize.source('entropy.c') },
  configurePhase:: |||
    sed -Ei '/^#define MBEDTLS_(NET|TIMING)_C/d; s,^//(#define MBEDTLS_(NO_PLATFORM_ENTROPY|ENTROPY_HARDWARE_ALT)),\1,' \
      include/mbedtls/mbedtls_config.h
    cat /in/entropy >>library/entropy_poll.c
  |||,
  // The library finds the clock through a macro of this header.
  buildPhase:: 'make -C library libmbedcrypto.a libmbedx509.a libmbedtls.a GEN_FILES= CFLAGS="-O2 -include unistd.h"',
  checkPhase:: '',
  installPhase:: 'mkdir /out/lib /out/include; cp library/*.a /out/lib; cp -R include/mbedtls include/psa /out/include',

  check:: packages.sh.run({
    name: 'mbedtls-check',
    inputs: packages.sh.compiler { dependencies:: [this] }.inputs { src: this.src },
    script: 'cc /in/src/programs/test/selftest.c -lmbedx509 -lmbedcrypto -o selftest; ./selftest',
  }),
}
