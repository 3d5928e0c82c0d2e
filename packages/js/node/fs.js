// `fs` and `fs/promises`. The asynchronous functions call the synchronous ones.

const path = require('path');
const { call } = runtime;

const constants = { F_OK: 0, X_OK: 1, W_OK: 2, R_OK: 4, COPYFILE_EXCL: 1 };
for (const key in host) if (/^[OS]_/.test(key)) constants[key] = host[key];

const nameOf = (file) => (file?.protocol ? require('url').fileURLToPath(file) : String(file));
const optionsOf = (options) => (typeof options === 'string' ? { encoding: options } : (options ?? {}));
const modeOf = (mode) => (typeof mode === 'string' ? parseInt(mode, 8) : mode);
const isUtf8 = (encoding) => /^utf-?8$/i.test(encoding);
const bytesOf = (data, encoding) =>
  typeof data !== 'string'
    ? new Uint8Array(data.buffer, data.byteOffset, data.byteLength)
    : isUtf8(encoding ?? 'utf8')
      ? host.encode(data.toWellFormed())
      : Buffer.from(data, encoding);

class Entry {}
const kinds = {
  File: 'REG',
  Directory: 'DIR',
  SymbolicLink: 'LNK',
  CharacterDevice: 'CHR',
  BlockDevice: 'BLK',
  FIFO: 'IFO',
  Socket: 'SOCK',
};
for (const [name, kind] of Object.entries(kinds)) {
  Entry.prototype[`is${name}`] = function () {
    return (this.mode & host.S_IFMT) === host[`S_IF${kind}`];
  };
}
class Dirent extends Entry {}
class Stats extends Entry {
  constructor([dev, ino, mode, nlink, size, atimeMs, mtimeMs, ctimeMs, uid, gid]) {
    super();
    Object.assign(this, {
      dev,
      ino,
      mode,
      nlink,
      size,
      uid,
      gid,
      atimeMs,
      mtimeMs,
      ctimeMs,
      birthtimeMs: ctimeMs,
    });
    for (const time of ['atime', 'mtime', 'ctime', 'birthtime']) this[time] = new Date(this[`${time}Ms`]);
  }
}

const statWith = (name) => (file, options) =>
  options?.throwIfNoEntry === false && [-host.ENOENT, -host.ENOTDIR].includes(host[name](nameOf(file)))
    ? undefined
    : new Stats(call(name, nameOf(file)));

function flagsOf(flags) {
  if (typeof flags === 'number') return flags;
  const access = flags.includes('+') ? host.O_RDWR : flags.includes('r') ? host.O_RDONLY : host.O_WRONLY;
  const letters = { w: host.O_CREAT | host.O_TRUNC, a: host.O_CREAT | host.O_APPEND, x: host.O_EXCL };
  return [...flags].reduce((all, letter) => all | letters[letter], access);
}

function withFile(file, flags, action, mode) {
  if (typeof file === 'number') return action(file);
  const fd = sync.open(file, flags, mode);
  try {
    return action(fd);
  } finally {
    host.close(fd);
  }
}

const sync = {
  open: (file, flags, mode) => call('open', nameOf(file), flagsOf(flags ?? 'r'), modeOf(mode)),
  close: (fd) => void call('close', fd),
  read(fd, buffer, offset, length, position) {
    if (typeof offset === 'object') ({ offset, length, position } = offset ?? {});
    return call(
      'read',
      fd,
      bytesOf(buffer)
        .subarray(offset ?? 0)
        .subarray(0, length),
      Number(position ?? -1),
    );
  },
  write(fd, data, offset, length, position) {
    if (typeof data === 'string') return call('write', fd, bytesOf(data, length), offset ?? -1);
    return call(
      'write',
      fd,
      bytesOf(data)
        .subarray(offset ?? 0)
        .subarray(0, length ?? undefined),
      position ?? -1,
    );
  },
  readFile(file, options) {
    const { encoding, flag } = optionsOf(options);
    const bytes = withFile(file, flag, (fd) => call(sync.fstat(fd).isDirectory() ? 'readDirectory' : 'readAll', fd));
    if (isUtf8(encoding)) return host.decode(bytes);
    const buffer = Buffer.from(bytes.buffer, 0, bytes.length);
    return encoding ? buffer.toString(encoding) : buffer;
  },
  writeFile(file, data, options) {
    const { encoding, flag = 'w', mode } = optionsOf(options);
    let bytes = bytesOf(data, encoding);
    const write = (fd) => {
      while (bytes.length) bytes = bytes.subarray(call('write', fd, bytes));
    };
    withFile(file, flag, write, mode);
  },
  appendFile: (file, data, options) => sync.writeFile(file, data, { flag: 'a', ...optionsOf(options) }),
  copyFile(from, to, how) {
    const mode = sync.stat(from).mode & 0o777;
    sync.writeFile(to, sync.readFile(from), { flag: how & 1 ? 'wx' : 'w', mode });
    sync.chmod(to, mode);
  },
  ftruncate: (fd, size = 0) => void call('ftruncate', fd, size),
  truncate: (file, size) => withFile(file, 'r+', (fd) => sync.ftruncate(fd, size)),
  stat: statWith('stat'),
  lstat: statWith('lstat'),
  fstat: (fd) => new Stats(call('fstat', fd)),
  access: (file, wanted = 0) => void call('access', nameOf(file), wanted),
  chmod: (file, mode) => void call('chmod', nameOf(file), modeOf(mode)),
  fchmod: (fd, mode) => void call('fchmod', fd, modeOf(mode)),
  chown: (file, user, group) => void call('chown', nameOf(file), user, group),
  fsync: (fd) => void call('fsync', fd),
  fdatasync: (fd) => sync.fsync(fd),
  link: (from, to) => void call('link', nameOf(from), nameOf(to)),
  utimes: (file, ...times) =>
    void call('utimes', nameOf(file), ...times.map((it) => (it instanceof Date ? +it : it * 1e3))),
  readdir(directory, options) {
    const parentPath = nameOf(directory);
    const names = call('readdir', parentPath)
      .filter((name) => name !== '.' && name !== '..')
      .sort();
    if (!options?.withFileTypes && !options?.recursive) return names;
    return names.flatMap((name) => {
      const child = path.join(parentPath, name);
      const entry = Object.assign(new Dirent(), { name, parentPath, mode: host.lstat(child)[2] });
      const below = options.recursive && entry.isDirectory() ? sync.readdir(child, options) : [];
      return options.withFileTypes ? [entry, ...below] : [name, ...below.map((it) => `${name}/${it}`)];
    });
  },
  mkdir(directory, options) {
    const name = nameOf(directory);
    if (!options?.recursive) return void call('mkdir', name, modeOf(options?.mode ?? options));
    if (sync.stat(name, { throwIfNoEntry: false })?.isDirectory()) return;
    const first = path.dirname(name) === name ? undefined : sync.mkdir(path.dirname(name), options);
    call('mkdir', name, modeOf(options?.mode ?? options));
    return first ?? name;
  },
  mkdtemp(prefix) {
    const name = prefix + require('crypto').randomBytes(3).toString('hex');
    sync.mkdir(name, 0o700);
    return name;
  },
  rmdir: (directory) => void call('rmdir', nameOf(directory)),
  unlink: (file) => void call('unlink', nameOf(file)),
  rm(file, options) {
    const stats = sync.lstat(file, { throwIfNoEntry: !options?.force });
    if (!stats) return;
    if (!stats.isDirectory() || !options?.recursive) return sync.unlink(file);
    for (const name of sync.readdir(file)) sync.rm(path.join(nameOf(file), name), options);
    sync.rmdir(file);
  },
  rename: (from, to) => void call('rename', nameOf(from), nameOf(to)),
  symlink: (target, file) => void call('symlink', nameOf(target), nameOf(file)),
  readlink: (file) => call('readlink', nameOf(file)),
  realpath(file) {
    // This call also fails for a loop of symlinks.
    sync.stat(file);
    return path
      .resolve(nameOf(file))
      .split('/')
      .reduce((parent, name) => {
        const child = path.join(parent, name);
        const target = host.readlink(child);
        return typeof target === 'string' ? sync.realpath(path.resolve(parent, target)) : child;
      }, '/');
  },
};
host.readDirectory = () => -host.EISDIR;

const promises = { constants };
const fs = { constants, promises, Stats, Dirent, existsSync: (file) => typeof host.stat(nameOf(file)) === 'object' };
for (const [name, action] of Object.entries(sync)) {
  fs[`${name}Sync`] = action;
  promises[name] = async (...args) => action(...args);
  fs[name] = (...args) => {
    const callback = typeof args.at(-1) === 'function' ? args.pop() : () => {};
    try {
      setImmediate(callback, null, action(...args), ...(name === 'read' || name === 'write' ? [args[1]] : []));
    } catch (cause) {
      setImmediate(callback, cause);
    }
  };
}
fs.realpath.native = fs.realpath;
fs.realpathSync.native = fs.realpathSync;

promises.open = async (file, flags, mode) => {
  const fd = sync.open(file, flags, mode);
  const bound =
    (name) =>
    async (...args) =>
      sync[name](fd, ...args);
  return {
    fd,
    ...Object.fromEntries(['close', 'readFile', 'writeFile', 'appendFile'].map((name) => [name, bound(name)])),
    stat: bound('fstat'),
    chmod: bound('fchmod'),
    sync: bound('fsync'),
    truncate: bound('ftruncate'),
    read: async (buffer, ...args) => ({ buffer, bytesRead: sync.read(fd, buffer, ...args) }),
    write: async (buffer, ...args) => ({ buffer, bytesWritten: sync.write(fd, buffer, ...args) }),
  };
};

function fileStream(Stream, file, { fd, flags, mode, autoClose = true, encoding }, methods) {
  return Object.assign(
    new Stream({
      ...methods,
      encoding,
      construct(done) {
        if (this.fd !== undefined) return done();
        fs.open(file, flags, mode, (cause, fd) => {
          if (!cause) this.emit('open', (this.fd = fd));
          done(cause);
        });
      },
      destroy(cause, done) {
        if (autoClose && this.fd !== undefined) host.close(this.fd);
        done(cause);
      },
    }),
    { fd, path: file },
  );
}
fs.createReadStream = (file, options) => {
  let { start, end = Infinity } = optionsOf(options);
  let left = end + 1 - (start ?? 0);
  return fileStream(require('stream').Readable, file, optionsOf(options), {
    read() {
      if (runtime.isInterrupted(this.fd)) return void setImmediate(() => this._read());
      fs.read(this.fd, Buffer.alloc(Math.min(left, 1 << 16)), 0, undefined, start, (cause, count, buffer) => {
        if (cause) return this.destroy(cause);
        left -= count;
        if (start !== undefined) start += count;
        this.push(count ? buffer.subarray(0, count) : null);
      });
    },
  });
};
fs.createWriteStream = (file, options) =>
  fileStream(
    require('stream').Writable,
    file,
    { flags: 'w', ...optionsOf(options) },
    {
      write(data, encoding, done) {
        fs.writeFile(this.fd, data, done);
      },
    },
  );

return fs;
