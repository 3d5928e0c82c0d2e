'use strict';

// Loads the files in this directory, and starts the program. host.c calls this function.
(function (host, [, start]) {
  const directory = start.slice(0, start.lastIndexOf('/'));

  // Returns the rest of a file, or a negative error number.
  host.readAll = (fd) => {
    let bytes = new Uint8Array((host.fstat(fd)[4] ?? 0) + 4096);
    for (let size = 0; ; ) {
      const count = host.read(fd, bytes.subarray(size));
      if (count <= 0) return count || bytes.subarray(0, size);
      size += count;
      if (size === bytes.length) bytes = new Uint8Array(bytes.buffer.transfer(2 * size));
    }
  };
  host.readText = (file) => {
    const fd = host.open(file, host.O_RDONLY);
    const bytes = fd < 0 ? fd : host.readAll(fd);
    if (fd >= 0) host.close(fd);
    if (typeof bytes === 'number') throw new Error(`cannot read ${file}: error ${-bytes}`);
    return host.decode(bytes);
  };

  const runtime = {
    host,
    directory,
    error: (code, message, Type = Error) => Object.assign(new Type(message), { code }),
    // Defines properties whose values are computed when they are first read.
    lazy(object, getters) {
      for (const [key, get] of Object.entries(getters)) {
        const set = (value) => {
          Object.defineProperty(object, key, { value, writable: true, enumerable: true, configurable: true });
          return value;
        };
        Object.defineProperty(object, key, { get: () => set(get()), set, enumerable: true, configurable: true });
      }
      return object;
    },
    // Runs a file of this directory, and returns its result.
    include(name) {
      const file = `${directory}/${name}.js`;
      const source = `'use strict'; (function (runtime, { host, error, lazy, require }) { ${host.readText(file)}\n})`;
      return host.script(source, file)(runtime, runtime);
    },
  };
  const runMain = runtime.include('modules');
  runtime.builtins = runtime.include('builtins');
  const enter = runtime.include('process');
  runtime.include('globals');
  host.prepare = ([, , script]) => runtime.require('./prepare.cjs')(runtime.precompile, script);
  host.run = ([name, , ...args], environment) => enter(name, args, environment)(runMain);
});
