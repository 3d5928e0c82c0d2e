// Node.js passes this test too: `npm install && node main.mjs /tmp`.
import assert from 'node:assert/strict';
import { createHash } from 'node:crypto';
import fs from 'node:fs';
import { readFile } from 'node:fs/promises';
import { createRequire } from 'node:module';
import { pipeline } from 'node:stream/promises';
import { pathToFileURL } from 'node:url';
import { format, parseArgs, promisify } from 'node:util';
import manifest from './package.json' with { type: 'json' };
import { answer } from '#answer';

const require = createRequire(import.meta.url);
assert.equal(manifest.name, 'project');
assert.equal(answer, 42);
assert.throws(() => require('missing'), { code: 'MODULE_NOT_FOUND' });
await assert.rejects(import('./missing.mjs'), { code: 'ERR_MODULE_NOT_FOUND' });

// csso needs an older css-tree than the project does.
const fromCsso = createRequire(require.resolve('csso'));
assert.match(require('css-tree/package.json').version, /^3\./);
assert.match(fromCsso('css-tree/package.json').version, /^2\./);
assert.match(require.resolve('csso'), /cjs\/index\.cjs$/);
assert.match(import.meta.resolve('csso'), /lib\/index\.js$/);

process.chdir(fs.mkdtempSync(`${process.argv[2]}/test`));
fs.mkdirSync('a/b c', { recursive: true });
fs.writeFileSync('a/b c/d.mjs', 'export const sign = "≈";');
fs.symlinkSync('a/b c', 'link');
assert.equal(require(`${process.cwd()}/link/d.mjs`).sign, '≈');
assert.equal((await import(pathToFileURL('link/d.mjs'))).sign, '≈');
fs.appendFileSync('link/d.mjs', 'export const added = 1;');
assert.equal((await import(`${pathToFileURL('link/d.mjs')}?again`)).added, 1);
assert.equal(fs.realpathSync('link'), `${process.cwd()}/a/b c`);
assert.deepEqual(fs.readdirSync('a', { recursive: true }), ['b c', 'b c/d.mjs']);
await assert.rejects(readFile('missing'), { code: 'ENOENT', path: 'missing' });
await assert.rejects(promisify(fs.readFile)('a'), { code: 'EISDIR' });

fs.writeFileSync('large', Buffer.alloc(200_000, 'abc'));
await pipeline(fs.createReadStream('large', { start: 3, end: 5 }), fs.createWriteStream('copy'));
assert.equal(createHash('md5').update(fs.readFileSync('copy')).digest('hex'), '900150983cd24fb0d6963f7d28e17f72');
await pipeline(fs.createReadStream('large'), fs.createWriteStream('copy'));
assert.equal(fs.statSync('copy').size, 200_000);
fs.rmSync('a', { recursive: true });
assert.equal(fs.existsSync('link'), false);

const order = [];
setTimeout(() => order.push('late'), 20);
clearTimeout(setTimeout(() => order.push('cleared')));
setImmediate(() => order.push('immediate'));
queueMicrotask(() => order.push('microtask'));
await new Promise((resolve) => setTimeout(resolve, 40));
assert.deepEqual(order, ['microtask', 'immediate', 'late']);

const recurse = () => 1 + recurse();
assert.throws(recurse, RangeError);
assert.equal(format('%s %o', 'a', structuredClone(new Map([[1, 2]]))), 'a Map(1) { 1 => 2 }');
assert.equal(parseArgs({ args: ['-v'], strict: false }).values.v, true);
assert.equal(new TextDecoder().decode(new TextEncoder().encode('é😀')), 'é😀');

const { builtinModules } = await import('node:module');
const all = Object.fromEntries(await Promise.all(builtinModules.map(async (it) => [it, await import(it)])));
assert.equal([...new Intl.Segmenter().segment('e\u0301👩‍👩‍👧')].length, 2);
assert.equal(all.zlib.gunzipSync(all.zlib.gzipSync('abc')).toString(), 'abc');
assert.equal(all.url.parse('http://a/b?c=d', true).query.c, all.querystring.parse('c=d').c);
assert.equal(all.path.win32.parse('C:\\a\\b').root, 'C:\\');
const input = all.stream.Readable.from(['a\r', '\nb']);
assert.deepEqual(await Array.fromAsync(all.readline.createInterface({ input })), ['a', 'b']);
assert.throws(() => all.dns.lookup('a'), /not available/);

process.on('unhandledRejection', (reason) => process.on('exit', () => console.log(reason)));
Promise.reject('all tests passed');
