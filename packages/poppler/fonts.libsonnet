// Free versions of the 14 fonts that a PDF need not contain, under the names of Ghostscript's earlier releases.
function(assize, packages)
  local all = (import '../deb.libsonnet')(assize, packages.tools)(
    'urw-fonts',
    'fonts-urw-base35/fonts-urw-base35_20200910-8_all.deb',
    'sha256:4ac978a355a84024ec94d0249d411de9eb50c89c8e39d292e303e61d1afa3f84',
    2,
    ['doc/*/copyright', 'fonts/X11/Type1/*.pfb', 'fonts/type1/urw-base35/*.afm'],
  );
  local families = { NimbusMonoPS: 'n022', NimbusRoman: 'n021', NimbusSans: 'n019' };
  local styles = { Regular: '003', Bold: '004', Italic: '023', BoldItalic: '024' };
  local names = { D050000L: 'd050000', StandardSymbolsPS: 's050000' } + {
    [family + '-' + style]: families[family] + styles[style]
    for family in std.objectFields(families)
    for style in std.objectFields(styles)
  };
  local copy(from, to) = packages.unix.files(['copy', '/in/all/' + from, '/out/share/' + to]);
  packages.sources.describe(assize.derivation({
    name: 'base-fonts',
    inputs: { all: all, files: packages.tools.files },
    steps: [copy('doc/fonts-urw-base35/copyright', 'licenses/fonts-urw-base35/copyright')] + [
      copy('fonts/%s/%s.%s' % [kind.value, font.key, kind.key], 'ghostscript/fonts/%sl.%s' % [font.value, kind.key])
      for font in std.objectKeysValues(names)
      for kind in std.objectKeysValues({ afm: 'type1/urw-base35', pfb: 'X11/Type1' })
    ],
  }), {
    name: 'fonts-urw-base35',
    version: '20200910',
    license: 'AGPL-3.0-only WITH PS-or-PDF-font-exception-20170817',
    purl: 'pkg:deb/debian/fonts-urw-base35@20200910-8?arch=source&distro=debian-13',
  })
