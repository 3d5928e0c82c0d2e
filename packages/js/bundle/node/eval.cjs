// `node --eval` and `node --print`.
const { builtinModules, createRequire } = require('module');

const [option, code] = process.argv.splice(1, 3).slice(1);
for (const name of builtinModules.filter((builtin) => !(builtin in globalThis))) {
  Object.defineProperty(globalThis, name, { get: () => require(name), configurable: true });
}
Object.assign(globalThis, { require: createRequire(`${process.cwd()}/[eval]`), __dirname: '.' });
const value = (0, eval)(code);
if (/^--?p/.test(option)) console.log(value);
