// The options of `node`, TypeScript files, and the parts of Node.js that build scripts need beyond the runtime's.
const fs = require('fs');
const path = require('path');
const { refuse, ESBUILD } = require('./sandbox.cjs');

// These options change only messages and limits, or enable what is always on.
const HARMLESS = new RegExp(
  '^--(no-warnings|no-deprecation|disable-warning|trace-|enable-source-maps|max[-_]old[-_]space[-_]size|' +
    'experimental-(strip-types|transform-types|json-modules|modules)|(import|loader|require)=(tsx|ts-node)\\b)',
);

/** @type {(from: string, to: string, options?: import('fs').CopySyncOptions) => void} */
function copy(from, to, options = {}) {
  if (options.filter && !options.filter(from, to)) return;
  const stats = options.dereference ? fs.statSync(from) : fs.lstatSync(from);
  fs.mkdirSync(stats.isDirectory() ? to : path.dirname(to), { recursive: true });
  if (stats.isDirectory()) {
    for (const name of fs.readdirSync(from)) copy(path.join(from, name), path.join(to, name), options);
  } else if (options.force !== false || !fs.existsSync(to)) {
    fs.rmSync(to, { force: true });
    if (stats.isSymbolicLink()) fs.symlinkSync(fs.readlinkSync(from), to);
    else fs.copyFileSync(from, to);
  }
}

/** @type {(file: string | URL) => string} */
const toPath = (file) => (typeof file === 'string' ? file : require('url').fileURLToPath(file));

/** @type {typeof fs.cpSync} */
const cpSync = (from, to, options) => copy(toPath(from), toPath(to), options);

/** Returns the script and its arguments. @type {(args: string[]) => string[]} */
function withoutOptions([first = '-', ...rest]) {
  if (!first.startsWith('-')) return [path.resolve(first), ...rest];
  if (['--import', '--loader', '--require'].includes(first))
    return withoutOptions([`${first}=${rest[0]}`, ...rest.slice(1)]);
  if (HARMLESS.test(first)) return withoutOptions(rest);
  if (['-e', '--eval', '-p', '--print'].includes(first)) return [`${__dirname}/eval.cjs`, first, ...rest];
  return refuse(`\`node ${first}\` is not supported`);
}

/** @type {(host: any) => void} */
module.exports = (host) => {
  const { run, readText } = host;
  Object.defineProperties(require('child_process'), Object.getOwnPropertyDescriptors(require('./children.cjs')));
  fs.cpSync = cpSync;
  fs.promises.cp = async (from, to, options) => cpSync(from, to, /** @type {any} */ (options));
  /** @type {(file: string) => string} */
  host.readText = (file) => {
    if (!/\.[cm]?ts$/.test(file)) return readText(file);
    const args = ['--loader=ts', '--log-level=error', `--sourcefile=${file}`];
    return require('child_process').execFileSync(ESBUILD, args, { input: readText(file), encoding: 'utf8' });
  };
  /** @type {(argv: string[], env: string[]) => void} */
  host.run = ([name, start, ...args], env) => run([name, start, ...withoutOptions(args)], env);
};
