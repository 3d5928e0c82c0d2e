// Fills the state that a build saves. No code of the application runs, so none can depend on the build.

// Almost every program needs these, directly or through the runtime.
const BUILTINS = ['assert', 'buffer', 'fs', 'path', 'stream', 'string_decoder', 'url', 'util'];

// host.c does not use the state if one of these is set.
const VARIABLES = ['NODE_DEBUG', 'READABLE_STREAM'];

// A wrong match only wastes space, and a missed file is compiled when it is loaded.
const SPECIFIER = /([rR]equire\s*\(|[iI]mport\s*\(?|\bfrom)\s*["']([\w@#./+-]+)["']/g;

/**
 * @typedef {object} Loader
 * @property {(specifier: string, parent: string, isImport: boolean) => string | undefined} find
 * @property {(file: string) => void} compile
 * @property {() => void} finish
 */

/** @type {(action: () => void) => void} */
function attempt(action) {
  try {
    action();
  } catch {
    // The program gets the same error if it needs the file.
  }
}

/** @type {(loader: Loader, script: string) => void} */
module.exports = (loader, script) => {
  process.env = new Proxy({}, {
    get(_, name) {
      if (!VARIABLES.includes(String(name))) throw new Error(`the runtime reads the variable ${String(name)} too early`);
    },
  });
  BUILTINS.forEach((name) => require(name));
  for (const name of ['stdin', 'stdout', 'stderr']) {
    if (!Object.getOwnPropertyDescriptor(process, name)?.get) throw new Error(`the runtime uses ${name} too early`);
  }
  const files = new Set([loader.find(script, script, false)]);
  for (const file of files) {
    if (!file || file.endsWith('.json')) continue;
    attempt(() => {
      loader.compile(file);
      for (const [, keyword, specifier] of require('fs').readFileSync(file, 'utf8').matchAll(SPECIFIER)) {
        attempt(() => files.add(loader.find(specifier, file, !keyword.includes('equire'))));
      }
    });
  }
  loader.finish();
};
