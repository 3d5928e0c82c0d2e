// Installs the project, runs its script, and copies the files that the script writes to /out.
const { execFileSync, spawnSync } = require('child_process');
const fs = require('fs');
const path = require('path');
const { REFUSAL, ESBUILD } = require('./sandbox.cjs');

/**
 * Paths are relative to the source.
 *
 * @typedef {object} Plan
 * @property {string} directory The directory of package.json.
 * @property {string} script
 * @property {string[]} notices
 * @property {string[]} tarballs The path at which to unpack each input `tarballN`.
 * @property {Record<string, string>} links The symlinks in `node_modules`, with their targets.
 * @property {Record<string, string>} unavailable Packages, with the reason why they cannot be installed.
 * @property {Record<string, string>} refused Commands, with the reason why they cannot run.
 */

/** @type {Plan} */
const plan = JSON.parse(fs.readFileSync('/tmp/.plan', 'utf8'));
const ROOT = '/build/project';
const COMMANDS = path.dirname(ESBUILD);
const PROJECT = path.join(ROOT, plan.directory);
// The directories that npm would replace.
const INSTALLED = new Set(
  [...plan.tarballs, ...Object.keys(plan.links), path.join(plan.directory, 'node_modules')].map((file) =>
    file.replace(/(?<=(^|\/)node_modules)\/.*/, ''),
  ),
);

/** @type {(message: string) => never} */
function fail(message) {
  console.error(`js.bundle: ${message}`);
  process.exit(1);
}

/** Returns the files and symlinks below `root`, except installed ones. @type {(root: string, directory?: string) => string[]} */
function list(root, directory = '') {
  return fs.readdirSync(path.join(root, directory), { withFileTypes: true }).flatMap((entry) => {
    const file = path.join(directory, entry.name);
    return INSTALLED.has(file) ? [] : entry.isDirectory() ? list(root, file) : [file];
  });
}

/** @type {(target: string, file: string) => void} */
function link(target, file) {
  fs.mkdirSync(path.dirname(file), { recursive: true });
  fs.rmSync(file, { force: true });
  fs.symlinkSync(target, file);
}

function installCommands() {
  /** @type {(name: string, script: string) => void} */
  const define = (name, script) => fs.writeFileSync(`${COMMANDS}/${name}`, `#!/bin/sh\n${script}\n`);
  fs.mkdirSync(COMMANDS);
  for (const [name, reason] of Object.entries(plan.refused))
    define(name, `cat >>${REFUSAL} <<'END'\n${reason}\nEND\nexit 1`);
  for (const name of ['tsx', 'ts-node']) define(name, 'exec node "$@"');
  define('shell-script', `exec bash -c '. ${__dirname}/missing.sh; . "$0"' "$@"`);
  define('npx', 'while case $1 in -*) ;; *) false ;; esac; do shift; done; exec "$@"');
  define('esbuild', `exec node ${__dirname}/esbuild.cjs "$@"`);
}

/** Creates the project anew, without the files `omitted`. @type {(omitted: Set<string>) => void} */
function installProject(omitted) {
  execFileSync('rm', ['-rf', ROOT]);
  execFileSync('cp', ['-R', '/in/src', ROOT]);
  execFileSync('rm', ['-rf', ...[...INSTALLED, ...omitted].map((file) => path.join(ROOT, file))]);
  const unpack = 'n=0; for to; do /in/unpack /in/tarball$n "$to" --strip 1 || exit; n=$((n + 1)); done';
  // The notices of `unpack` are about packages that npm accepts without a word.
  execFileSync('sh', ['-c', unpack, 'sh', ...plan.tarballs.map((file) => path.join(ROOT, file))], { stdio: 'pipe' });
  // Most such packages are never used. Any use fails, because the reason is not JSON.
  for (const [directory, reason] of Object.entries(plan.unavailable)) {
    fs.mkdirSync(path.join(ROOT, directory), { recursive: true });
    fs.writeFileSync(path.join(ROOT, directory, 'package.json'), `${reason.replaceAll('`', '')}\n`);
  }
  for (const [file, target] of Object.entries(plan.links)) {
    const replacement = `${COMMANDS}/${path.basename(file)}`;
    const isReplaced = path.dirname(file).endsWith('.bin') && fs.existsSync(replacement);
    link(isReplaced ? replacement : path.relative(path.dirname(`/${file}`), `/${target}`), path.join(ROOT, file));
  }
}

/** Returns the files that the script writes. @type {() => Promise<string[]>} */
async function runScript() {
  const installed = Date.now();
  // The clock of a build is virtual, so this takes no time.
  await require('timers/promises').setTimeout(2000);
  const directories = plan.directory
    .split('/')
    .map((_, depth, parts) => parts.slice(0, parts.length - depth).join('/'));
  const programs = [...directories, ''].map((directory) => path.join(ROOT, directory, 'node_modules/.bin'));
  const env = { ...process.env, PATH: [COMMANDS, ...programs, process.env.PATH].join(':'), INIT_CWD: PROJECT };
  const { status } = spawnSync(plan.script, { shell: true, cwd: PROJECT, env, stdio: 'inherit' });
  if (fs.existsSync(REFUSAL)) fail(fs.readFileSync(REFUSAL, 'utf8').split('\n')[0]);
  if (status) {
    const [first, ...others] = Object.values(plan.unavailable);
    if (first) console.error(`js.bundle: ${1 + others.length} packages are not installed; for example, ${first}`);
    fail(`the script has failed with the exit code ${status}`);
  }
  return list(ROOT).filter((file) => fs.lstatSync(path.join(ROOT, file)).ctimeMs > installed + 1000);
}

async function main() {
  for (const notice of plan.notices) console.error(`assize: notice: ${notice}`);
  Object.assign(process.env, { ESBUILD_BINARY_PATH: ESBUILD, ESBUILD_WORKER_THREADS: '0' });
  installCommands();
  const committed = new Set(list('/in/src'));
  const omitted = new Set();
  for (;;) {
    installProject(omitted);
    const written = await runScript();
    // A script that replaces a file may have read it before, so the result counts only without that file.
    const replaced = written.filter((file) => committed.has(file) && !omitted.has(file));
    if (!replaced.length) return written;
    console.error(`js.bundle: repeating the script without the source's copy of ${replaced.join(', ')}`);
    for (const file of replaced) omitted.add(file);
  }
}

main().then((written) => {
  if (!written.length) fail('the script has written no file');
  for (const file of written) {
    const relative = path.relative(PROJECT, path.join(ROOT, file));
    if (relative.startsWith('../')) fail(`the script writes \`${file}\`, which is outside \`${plan.directory}\``);
    fs.cpSync(path.join(ROOT, file), path.join('/out', relative));
  }
});
