// Checks the overrides of a package that uses `unix.configure`.
function(assize, packages)
  local unix = packages.unix;
  local prints(text) = { check:: self.test([self.run(['-v'], '/build/text'), unix.contains('/build/text', [text])]) };

  local extended = packages.bc + prints('patches edits flags config replaced 9') {
    version:: '9',
    patches+:: [assize.source('check.patch')],
    flags+:: ['-DFROM_FLAGS="flags "'],
    include+:: ['own'],
    files+:: ['own/*.c'],
    exclude+:: ['bc/warranty.c'],
    edits+:: { 'bc/main.c': [['show_bc_version ();', 'printf("edits "); show_bc_version();']] },
    config+:: {
      'config.h'+: { FROM_CONFIG: '"config "', PACKAGE: '"replaced "' },
      'own/own.h': '#include <stdio.h>\n#include "config.h"\nvoid welcome(void) {}\nvoid warranty(char *it) {}\n',
      'own/own.c': '#include <own.h>\nvoid show_bc_version(void) { puts(FROM_FLAGS FROM_CONFIG PACKAGE VERSION); }\n',
    },
  };

  local replaced = packages.bc + prints('own bc') {
    files:: ['own.c'],
    config:: {
      'config.h': { OWN: '"own " ' + packages.bc.config['config.h'].PACKAGE },
      'own.c': '#include <stdio.h>\n#include "config.h"\n#ifndef PACKAGE\nint main(void) { puts(OWN); }\n#endif\n',
    },
  };

  local relinked = packages.bc + prints('own bc') { objects:: replaced.objects };

  unix.merge('unix-check', [it.check for it in [extended, replaced, relinked]])
