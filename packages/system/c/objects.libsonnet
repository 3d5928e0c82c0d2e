// The objects that every program with wasi-libc links. Other files refer to the first three by their positions.
local assize = import 'assize.libsonnet';

function(cc, largeBuffers=true)
  local src = assize.source('.', exclude=['*.libsonnet']);
  local object(name) = cc { posix:: true, setjmp:: false, exceptions:: false }.object({
    name: 'system-' + name,
    src: src,
    file: name + '.c',
    flags: ['-D_GNU_SOURCE'],
  });
  local wrapping(name, functions) = object(name) { ldflags:: ['--wrap=' + it for it in functions] };
  local optional = ['children', 'commands', 'exec', 'files', 'signals', 'spawn', 'temporary', 'time'];
  [
    object('start') { headers:: src, ldflags:: ['--undefined=chdir'] },
    wrapping('wrapped', [
      '__wasilibc_find_relpath_alloc', '__wasilibc_nocwd_faccessat', '__wasilibc_nocwd_fstatat', 'chdir', 'chmod',
      'clock_nanosleep', 'fchmod', 'fchmodat', 'fcntl', 'fstat', 'iswlower', 'mkdir', 'mkdirat', 'mmap', 'munmap',
      'open', 'openat', 'setlocale', 'towupper',
    ]),
    // As a library, these add no names to a program that uses none of them.
    cc.library({ name: 'system', objects: std.map(object, optional) }) {
      object:: self.library,
    },
    wrapping('refused', ['getenv']),
  ] + if largeBuffers then [wrapping('buffers', ['__fdopen', 'fclose', 'fdopen'])] else []
