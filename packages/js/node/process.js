// `process`, timers and the event loop. All input and output is blocking, so the loop only runs timers.

const EventEmitter = require('events');
const timers = new Set();
const rejections = new Map();

class Timer {
  constructor(callback, delay, args, repeats) {
    Object.assign(this, { callback, delay, args, repeats, isReferenced: true }).refresh();
  }
  refresh() {
    this.due = performance.now() + this.delay;
    timers.add(this);
    return this;
  }
  ref() {
    return Object.assign(this, { isReferenced: true });
  }
  unref() {
    return Object.assign(this, { isReferenced: false });
  }
  hasRef() {
    return this.isReferenced;
  }
}
const clear = (timer) => void timers.delete(timer);
Object.assign(globalThis, {
  setTimeout: (callback, delay, ...args) => new Timer(callback, Math.max(+delay || 1, 1), args, false),
  setInterval: (callback, delay, ...args) => new Timer(callback, Math.max(+delay || 1, 1), args, true),
  setImmediate: (callback, ...args) => new Timer(callback, 0, args, false),
  clearTimeout: clear,
  clearInterval: clear,
  clearImmediate: clear,
});

// Runs the next timer. Returns `false` if no timer keeps the program alive.
function runTimer() {
  if (!timers.values().some((it) => it.isReferenced)) return false;
  const timer = timers.values().reduce((a, b) => (b.due < a.due ? b : a));
  const wait = timer.due - performance.now();
  if (wait > 0 && host.sleep(wait) === -host.EINTR) return true;
  timers.delete(timer);
  if (timer.repeats) timer.refresh();
  timer.callback(...timer.args);
  return true;
}

// Not a `Writable`: most programs need no streams, which are slow to load.
const output = (fd) =>
  Object.assign(new EventEmitter(), {
    fd,
    writable: true,
    isTTY: host.isatty(fd) || undefined,
    write(data, ...rest) {
      require('fs').writeFileSync(fd, data, typeof rest[0] === 'string' ? rest[0] : undefined);
      if (typeof rest.at(-1) === 'function') queueMicrotask(rest.at(-1));
      return true;
    },
    end(data, ...rest) {
      return typeof data === 'function' ? this.write('', data) : this.write(data ?? '', ...rest);
    },
    hasColors: () => host.isatty(fd),
    getColorDepth: () => (host.isatty(fd) ? 4 : 1),
  });

const nanoseconds = () => BigInt(Math.round(performance.now() * 1e6));
function hrtime([seconds, nanos] = [0, 0]) {
  const time = nanoseconds() - BigInt(seconds) * 1_000_000_000n - BigInt(nanos);
  return [Number(time / 1_000_000_000n), Number(time % 1_000_000_000n)];
}

const process = (globalThis.process = Object.assign(new EventEmitter(), {
  [Symbol.toStringTag]: 'process',
  // Programs choose their code by the version and the platform.
  version: 'v22.18.0',
  versions: { node: '22.18.0' },
  release: { name: 'node' },
  platform: 'linux',
  arch: 'wasm32',
  features: {},
  getuid: () => host.getuid(),
  getgid: () => host.getgid(),
  cpuUsage: (before) => ({ user: host.clock() - (before?.user ?? 0), system: 0 }),
  kill(pid, signal = 'SIGTERM') {
    if (pid !== process.pid) throw error('EPERM', 'kill EPERM');
    if (signal) runtime.call('raise', runtime.signals[signal] ?? signal);
    return true;
  },
  execArgv: [],
  cwd: () => host.getcwd(),
  chdir: (path) => void runtime.call('chdir', require('path').resolve(path)),
  umask(mask) {
    const old = host.umask(0);
    host.umask(typeof mask === 'string' ? parseInt(mask, 8) : (mask ?? old));
    return old;
  },
  uptime: () => performance.now() / 1e3,
  hrtime: Object.assign(hrtime, { bigint: nanoseconds }),
  memoryUsage: () => ({ rss: 0, heapTotal: 0, heapUsed: 0, external: 0 }),
  nextTick: (callback, ...args) => queueMicrotask(() => callback(...args)),
  getBuiltinModule: (name) => (runtime.Module.isBuiltin(name) ? require(name) : undefined),
  emitWarning: (warning, type) =>
    console.error(
      `${warning.name ?? type?.type ?? (typeof type === 'string' ? type : 'Warning')}:`,
      warning.message ?? warning,
    ),
  exit(code) {
    process.exitCode = code ?? process.exitCode;
    const listeners = process.listeners('exit');
    process.removeAllListeners('exit');
    for (const listener of listeners) listener(process.exitCode ?? 0);
    host.exit(Number(process.exitCode ?? 0) & 255);
  },
}));
lazy(process, {
  stdin: () =>
    Object.assign(require('fs').createReadStream(null, { fd: 0, autoClose: false }), {
      isTTY: host.isatty(0) || undefined,
    }),
  stdout: () => output(1),
  stderr: () => output(2),
});

runtime.signals = { SIGHUP: 1, SIGINT: 2, SIGQUIT: 3, SIGKILL: 9, SIGUSR1: 10, SIGUSR2: 12, SIGALRM: 14, SIGTERM: 15 };
const handled = new Set();
function handle(name, isHandled) {
  if (!Object.hasOwn(runtime.signals, name)) return;
  handled[isHandled ? 'add' : 'delete'](name);
  host.catch(runtime.signals[name], +isHandled);
}
process.on('newListener', (name) => handle(name, true));
process.on('removeListener', (name) => handle(name, process.listenerCount(name) > 0));
runtime.isInterrupted = (fd) => handled.size > 0 && host.waitForInput(fd) === -host.EINTR;

host.rejected = (promise, reason, isHandled) =>
  void (isHandled ? rejections.delete(promise) : rejections.set(promise, reason));

// Returns `true` after an exception that the program has handled, because the handler may have added work.
function attempt(action) {
  try {
    return action();
  } catch (cause) {
    if (process.emit('uncaughtException', cause)) return true;
    console.error(cause);
    process.exit(1);
  }
}

function step() {
  host.runJobs();
  for (const [promise, reason] of rejections) {
    rejections.delete(promise);
    if (process.emit('unhandledRejection', reason, promise)) return true;
    throw reason;
  }
  const caught = handled.size && host.caught();
  for (const name of [...handled]) if ((caught >> runtime.signals[name]) & 1) process.emit(name, name);
  return caught > 0 || runTimer();
}

return (name, args, environment) => {
  const env = Object.fromEntries(environment.map((it) => /^([^=]*)=?(.*)$/s.exec(it).slice(1)));
  Object.assign(process, { argv0: name, execPath: name, title: name, argv: [name, ...args], env, pid: host.getpid() });
  return (runMain) => {
    let isFinished = false;
    attempt(() => Promise.resolve(runMain(args[0])).finally(() => (isFinished = true)));
    do {
      while (attempt(step));
      attempt(() => process.emit('beforeExit', process.exitCode ?? 0));
    } while (attempt(step));
    // Node.js uses this code for a top-level `await` that never ends.
    process.exit(process.exitCode ?? (isFinished ? 0 : 13));
  };
};
