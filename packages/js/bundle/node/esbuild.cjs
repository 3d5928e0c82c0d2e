// The command `esbuild`, if the compiler is the build for browsers.

// Go sets the real code. This one remains if it stops without an end.
process.exitCode = 1;
require('./go.cjs').start(process.argv.slice(2), require('fs'));
