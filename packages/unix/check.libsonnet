// Checks that the fields of `unix.program` also change a `unix.configured`.
function(packages) packages.bc {
  name:: 'changed',
  flags+:: ['-DFROM_FLAGS="flags "'],
  include+:: ['own'],
  files+:: ['own/*.c'],
  exclude+:: ['bc/warranty.c'],
  edits+:: { 'bc/main.c': [['show_bc_version ();', 'printf("edits "); show_bc_version();']] },
  config+:: {
    'config.h'+: { FROM_CONFIG: '"config "' },
    'own/own.h': '#include <stdio.h>\n#include "config.h"\nvoid welcome(void) {}\nvoid warranty(char *it) {}\n',
    'own/own.c': '#include <own.h>\nvoid show_bc_version(void) { puts(FROM_FLAGS FROM_CONFIG PACKAGE); }\n',
  },
  check:: self.test([self.run(['-v'], '/out/text'), packages.unix.contains('/out/text', ['edits flags config bc'])]),
}.check
