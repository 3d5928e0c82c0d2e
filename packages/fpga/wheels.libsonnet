// YoWASP's wheels of nextpnr. They have chip databases, and the programs that write bitstreams.
function(assize, packages) {
  version: '0.11.1',
  local release = self.version + '.0.post826',
  local hashes = {
    'himbaechel-gatemate': 'sha256-IF+CoqbUOkth9ztQ3TOCYKRpRVwBrd2GjON/eo2JeCk=',
    'himbaechel-gowin': 'sha256-q+OTjNYmZgDhrcVzQOGL+72mqFuEk1iWSexmsA9xxIY=',
    machxo2: 'sha256-mjTl1Xg9JY5ZEzFEaaFwUYkNjsJ6tjtzjH6YNo27kuU=',
    nexus: 'sha256-U3ZE1KUNCKfRzqp7YP8gDI+DzAmYFPg25n6aDuHsiy4=',
  },
  unpack(name, wheel, only, strip=1):: packages.sources.describe(packages.tools.unpack({
    name: name + '-wheel',
    archive: assize.fetch({
      pypi: 'yowasp-nextpnr-%s@%s' % [wheel, release],
      file: 'yowasp_nextpnr_%s-%s-py3-none-any.whl' % [std.strReplace(wheel, '-', '_'), release],
      hash: hashes[wheel],
    }),
    strip: strip,
    only: only,
  }), { license: 'ISC' }),
}
