// CommonJS and ES modules, resolved as Node.js does.

const cache = Object.create(null);
const manifests = new Map();
const builtins = new Map();
// A saved state has code that has not run yet: functions of CommonJS modules, and results of `host.shelve`.
const precompiled = new Map();
const take = (file) => [precompiled.get(file), precompiled.delete(file)][0];
// The files that specifiers in the package's own files stand for.
const preresolved = new Map();
// The exports of CommonJS modules on their way into ES modules, and the reverse.
const exchange = (globalThis[Symbol.for('modules')] = new Map());
const EXCHANGE = "globalThis[Symbol.for('modules')]";
let main;

const kindOf = (file) => (host.stat(file)[2] ?? 0) & host.S_IFMT;
const isFile = (file) => kindOf(file) === host.S_IFREG;
const parentOf = (file) => file.slice(0, file.lastIndexOf('/')) || '/';
const ancestors = (dir) => (dir === '/' ? [''] : [dir, ...ancestors(parentOf(dir))]);
const isBuiltin = (name) => Object.hasOwn(runtime.builtins, name.replace(/^node:/, ''));
const readSource = (file) => host.readText(file).replace(/^\uFEFF/, '');

// `path` is itself a module, so it is not available here.
function join(dir, relative) {
  const parts = [];
  for (const part of (relative.startsWith('/') ? relative : `${dir}/${relative}`).split('/')) {
    if (part === '..') parts.pop();
    else if (part && part !== '.') parts.push(part);
  }
  return '/' + parts.join('/');
}

function manifest(dir) {
  const file = `${dir}/package.json`;
  if (!manifests.has(file)) manifests.set(file, isFile(file) ? JSON.parse(readSource(file)) : undefined);
  return manifests.get(file);
}
const scopeOf = (dir) => ancestors(dir).find(manifest);

const withExtension = (file) => [file, `${file}.js`, `${file}.json`].find(isFile);
function inDirectory(dir) {
  const entry = manifest(dir)?.main;
  const named = entry && (withExtension(join(dir, entry)) ?? withExtension(join(dir, `${entry}/index`)));
  return named || withExtension(`${dir}/index`);
}
const atPath = (file) => withExtension(file) ?? inDirectory(file);

// Looks a name up in the field `exports` or `imports` of a package.
function mapped(dir, field, name, isImport) {
  let targets;
  try {
    const mapper = require(`${runtime.directory}/node_modules/resolve.exports/dist/index.js`);
    targets = mapper[field]({ name: dir, ...manifest(dir) }, name, { require: !isImport });
  } catch (cause) {
    throw error('ERR_PACKAGE_PATH_NOT_EXPORTED', `${cause.message} (${dir}/package.json)`);
  }
  return targets?.map((it) => (it.startsWith('.') ? join(dir, it) : find(it, dir, isImport))).find(Boolean);
}

const searchPaths = (dir) => ancestors(dir).map((it) => `${it}/node_modules`);

function find(specifier, dir, isImport) {
  if (isBuiltin(specifier)) return specifier.replace(/^(node:)?/, 'node:');
  if (/^(\/|\.\.?(\/|$))/.test(specifier)) {
    return (/(^|\/)\.{0,2}$/.test(specifier) ? inDirectory : atPath)(join(dir, specifier));
  }
  const scope = scopeOf(dir);
  if (specifier.startsWith('#')) return mapped(scope, 'imports', specifier, isImport);
  const [, name, rest] = /^((?:@[^/]*\/)?[^/]*)(.*)$/s.exec(specifier);
  if (scope !== undefined && manifest(scope).name === name && manifest(scope).exports) {
    return mapped(scope, 'exports', `.${rest}`, isImport);
  }
  // The program's own packages come last, so that configuration files can import them.
  for (const modules of [...searchPaths(dir), ...(main ? searchPaths(main.path) : [])]) {
    const root = `${modules}/${name}`;
    if (manifest(root)?.exports) return mapped(root, 'exports', `.${rest.replace(/^\/$/, '')}`, isImport);
    const file = atPath(join(modules, specifier));
    if (file) return file;
  }
}

function resolve(specifier, dirs, isImport) {
  for (const dir of dirs) {
    const file = preresolved.get(`${isImport}\n${dir}\n${specifier}`) ?? find(specifier, dir, isImport);
    if (!file) continue;
    // These places have no symlinks, and `fs` is made of modules from one of them.
    const isReal = ['node:', '/.app/', `${runtime.directory}/`].some((prefix) => file.startsWith(prefix));
    return isReal ? file : require('fs').realpathSync(file);
  }
  const code = isImport ? 'ERR_MODULE_NOT_FOUND' : 'MODULE_NOT_FOUND';
  throw error(code, `Cannot find module '${specifier}' from '${dirs.join("', '")}'`);
}

const typeOf = (file) => (/\.(cjs|json)$/.test(file) ? 'commonjs' : file.endsWith('.mjs') ? 'module' : undefined);
const declaredType = (file) => typeOf(file) ?? manifest(scopeOf(parentOf(file)) ?? '')?.type;

// Returns the function that runs a CommonJS module, or nothing for an ES module.
function compile(file) {
  if (precompiled.has(file)) return typeof precompiled.get(file) === 'function' ? take(file) : undefined;
  const type = declaredType(file);
  if (type === 'module') return;
  const source = readSource(file).replace(/^#!/, '//');
  if (file.endsWith('.json')) return (exports, require, module) => (module.exports = JSON.parse(source));
  try {
    return host.script(`(function (exports, require, module, __filename, __dirname) { ${source}\n})`, file);
  } catch (cause) {
    if (type || !/^\s*(import|export)\b/m.test(source)) throw cause;
  }
}

function requireModule(file) {
  const source = `import * as it from ${JSON.stringify(file)}; ${EXCHANGE}.set('namespace', it);`;
  const promise = host.module(source, '<require>');
  promise.catch(() => {});
  if (!host.settled(promise)) throw error('ERR_REQUIRE_ASYNC_MODULE', `${file} uses top-level await; use import()`);
  const namespace = exchange.get('namespace');
  return 'module.exports' in namespace ? namespace['module.exports'] : namespace;
}

function Module(file, parent) {
  Object.assign(this, { id: file, filename: file, path: parentOf(file), exports: {}, parent, loaded: false });
  this.paths = searchPaths(this.path);
  const resolved = new Map();
  const require = (name) => {
    if (!resolved.has(name)) resolved.set(name, require.resolve(name));
    return load(resolved.get(name), this);
  };
  require.resolve = (name, { paths = [this.path] } = {}) =>
    resolve(
      name,
      paths.map((it) => join(host.getcwd(), it)),
      false,
    );
  require.resolve.paths = () => this.paths;
  this.require = Object.defineProperties(require, { main: { get: () => main }, cache: { value: cache } });
}

function execute(module, body) {
  const { filename: file, exports } = module;
  cache[file] = module;
  try {
    if (body) body.call(exports, exports, module.require, module, file, module.path);
    else module.exports = requireModule(file);
  } catch (cause) {
    delete cache[file];
    throw cause;
  }
  module.loaded = true;
}

function load(file, parent) {
  if (file.startsWith('node:')) {
    if (!builtins.has(file)) builtins.set(file, runtime.builtins[file.slice('node:'.length)]());
    return builtins.get(file);
  }
  if (!cache[file]) execute(new Module(file, parent), compile(file));
  return cache[file].exports;
}

// The name of an ES module is its path. A query, which forces a new instance, follows after a line break.
const fileOf = (name) => name.split('\n')[0];

host.resolve = (specifier, parent) => {
  // Code from `new Function` has no file.
  const dir = parent.startsWith('/') ? parentOf(fileOf(parent)) : main.path;
  if (!specifier.startsWith('file:')) return resolve(specifier, [dir], true);
  const url = new URL(specifier);
  return resolve(require('url').fileURLToPath(url), [dir], true) + (url.search && `\n${url.search}`);
};

// Returns the source of an ES module. A CommonJS module runs now, because its exports must be known.
host.load = (name) => {
  const file = fileOf(name);
  if (!file.startsWith('node:') && (!cache[file] || declaredType(file) === 'module')) {
    const body = compile(file);
    if (!body) return take(name) ?? readSource(file);
    execute(new Module(file), body);
  }
  const exports = load(file);
  exchange.set(name, exports);
  const names = Object.keys(Object(exports)).filter((key) => key !== 'default' && !file.endsWith('.json'));
  const lines = names
    .map((key) => JSON.stringify(key))
    .map((key, i) => `const _${i} = it[${key}]; export { _${i} as ${key} };`);
  return `const it = ${EXCHANGE}.get(${JSON.stringify(name)}); export default it; ${lines.join('')}`;
};

host.describe = (name, meta) => {
  const file = fileOf(name);
  const toUrl = (it) => (it.startsWith('node:') ? it : require('url').pathToFileURL(it).href);
  Object.assign(meta, { filename: file, dirname: parentOf(file), main: file === main?.filename });
  meta.resolve = (specifier) => toUrl(fileOf(host.resolve(specifier, name)));
  lazy(meta, { url: () => toUrl(file) });
};

const isOwn = (file) => file?.startsWith('/.app/') || file?.startsWith(`${runtime.directory}/`);
runtime.precompile = {
  find(specifier, parent, isImport) {
    const file = find(specifier, parentOf(parent), isImport);
    if (!isOwn(file)) return;
    preresolved.set(`${isImport}\n${parentOf(parent)}\n${specifier}`, file);
    return file;
  },
  compile(file) {
    const { resolve } = host;
    // Real imports would run CommonJS modules.
    host.resolve = () => 'node:path';
    try {
      precompiled.set(file, compile(file) ?? host.shelve(readSource(file), file));
    } finally {
      host.resolve = resolve;
    }
  },
  finish: () => manifests.forEach((_, file) => isOwn(file) || manifests.delete(file)),
};

require = runtime.require = new Module(`${runtime.directory}/modules.js`).require;
runtime.Module = lazy(Object.assign(Module, { Module, isBuiltin, _cache: cache }), {
  builtinModules: () => Object.keys(runtime.builtins),
});
Module.createRequire = (from) => new Module(/^file:/.test(from) ? require('url').fileURLToPath(from) : from).require;

// Runs the main module. Returns a promise if it is an ES module.
return (script) => {
  main = new Module(resolve(join(host.getcwd(), script), ['/'], false), null);
  const body = compile(main.filename);
  return body ? execute(main, body) : import(main.filename);
};
