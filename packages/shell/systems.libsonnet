// The build systems other than make, and the inputs that each needs.
function(assize, packages)
  local frozen = packages.frozen, sh = frozen.sh;
  local tools(inputs) = std.mapWithKey(function(_, it) assize.asTool(it), inputs);
  local interpreters = { m4: frozen.m4, perl: frozen.perl };

  // These scripts know their own places. In a later build, /usr/local is that build's output.
  local autotool = sh.program {
    license:: 'GPL-3.0-or-later',
    buildSystem:: 'make',
    exceptions:: false,
    inputs:: tools(interpreters),
    local prefix = '/in/' + self.name,
    configureFlags:: ['--prefix=' + prefix],
    makeFlags:: ['prefix=' + prefix, 'INFO_DEPS='],
    // Their tests take hours. `sh.check.systems` uses all three.
    checkPhase:: '',
    installPhase:: 'make install INFO_DEPS= DESTDIR=/tmp/staged; cp -a /tmp/staged%s/. /out' % prefix,
    finishPhase:: '',
  };

  {
    systems:: {
      make: {},
      autoreconf: tools(interpreters + { [it]: sh[it] for it in ['autoconf', 'automake', 'autopoint', 'libtool', 'pkgconf'] }),
      cmake: tools({ cmake: frozen.cmake, pkgconf: sh.pkgconf }),
      meson: tools({ muon: sh.muon, pkgconf: sh.pkgconf }),
    },

    autoconf: autotool {
      name:: 'autoconf',
      version:: '2.72',
      archive:: {
        debian: 'autoconf/autoconf_2.72.orig.tar.xz',
        hash: 'sha256:ba885c1319578d6c94d46e9b0dceb4014caafe2490e437a0dbca3f270a223f5a',
      },
    },

    automake: autotool {
      name:: 'automake',
      version:: '1.17',
      license:: 'GPL-2.0-or-later',
      archive:: {
        debian: 'automake-1.17/automake-1.17_1.17.orig.tar.xz',
        hash: 'sha256:8920c1fc411e13b90bf704ef9db6f29d540e76d232cb3b2c9f4dc4cc599bd990',
      },
      inputs+:: tools({ autoconf: sh.autoconf }),
    },

    libtool: autotool {
      name:: 'libtool',
      version:: '2.5.4',
      license:: 'GPL-2.0-or-later',
      archive:: {
        debian: 'libtool/libtool_2.5.4.orig.tar.xz',
        hash: 'sha256:d9189031edeaa6aa74695b2aeb80a8c26df50b29d8b72c991667e01adecea42c',
      },
      inputs+:: tools({ autoconf: sh.autoconf, automake: sh.automake }),
    },

    // The script and the macros of gettext. A build makes no translations, but its `configure` needs these files.
    autopoint:
      local deb = (import '../deb.libsonnet')(assize, packages.tools);
      local scripts = deb(
        'autopoint', 'gettext/autopoint_0.23.1-2_all.deb', 'sha256:18696c3e02f2be55be0096ea510b2d82e602a47fc746ae41c91bbe680b06a569', 1, []
      );
      sh.run({
        name: 'autopoint',
        inputs: { src: scripts, unpack: packages.stage0.unpack },
        script: |||
          mkdir -p /out/bin /out/share/aclocal
          cp /in/unpack /in/src/share/gettext/archive.dir.tar.xz /out
          /in/unpack /out/archive.dir.tar.xz /build
          cp -L "$(ls -d gettext-* | sort -V | tail -n 1)"/m4/* /out/share/aclocal
          sed -e 's|xz -d -c < .*;;|;;|' \
            -e 's|tar xf - "gettext-$ver"|/in/autopoint/unpack /in/autopoint/archive.dir.tar.xz "$PWD"|' \
            /in/src/bin/autopoint >/out/bin/autopoint
        |||,
      }),

    muon: sh.program {
      name:: 'muon',
      version:: '0.4.0',
      license:: 'GPL-3.0-only AND MIT',
      archive:: {
        debian: 'muon-meson/muon-meson_0.4.0.orig.tar.gz',
        hash: 'sha256:9121f2521fb5037a87a922573b7fd886f0c4e7eb17696dd80901d810b9b56609',
      },
      buildSystem:: 'make',
      exceptions:: false,
      dependencies:: [sh.pkgconf { library:: 'lib/libpkgconf.a', headers:: self }],
      // A first muon configures the real one.
      configurePhase:: |||
        CC=cc CFLAGS=-O0 ./bootstrap.sh first
        first/muon-bootstrap setup -Dbuildtype=plain -Dlibpkgconf=enabled -Ddocs=disabled -Dreadline=builtin _build
      |||,
      buildPhase:: 'first/muon-bootstrap -C _build samu muon',
      checkPhase:: '',
      installPhase:: 'install -D _build/muon /out/bin/muon',
    },
  }
