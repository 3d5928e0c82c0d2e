// Connects the programs of each language to the system layer. README.md describes it.
local assize = import 'assize.libsonnet';

{
  c:: import 'c/objects.libsonnet',

  // One more object for Rust. The symbols are those of the pinned standard library.
  rust(rust)::
    local symbols = {
      COPY: '_RNvNtNtCslH0VHImoouq_3std3sys2fs4copy',
      PROCESS_ID: '_RNvNtCslH0VHImoouq_3std7process2id',
      TEMP_DIR: '_RNvNtCslH0VHImoouq_3std3env8temp_dir',
    };
    assize.derivation({
      name: 'system-rust',
      inputs: rust.toolchain { src: assize.source('rust') },
      env: std.mapWithKey(function(_, symbol) '__wrap_' + symbol, symbols),
      steps: rust.compile(['/in/src/system.rs', '--edition=2024', '--crate-type=lib', '-Copt-level=s'], '/out/system.o', 's'),
    }) { object:: 'system.o', ldflags:: ['--wrap=' + it for it in std.objectValues(symbols)] },

  // Go's standard library, for wasip1 only.
  go(unix, goroot)::
    local first(signature, code) = [signature + ' {\n', '%s { %s\n' % [signature, code]];
    local creating = 'ask(askCreationMode, int64(perm)); defer ask(askCreationMode, -1)';
    unix.library {
      name:: 'go-system',
      src:: goroot,
      add:: { 'src/syscall/system_wasip1.go': assize.source('go/system_wasip1.go') },
      edits:: {
        'src/syscall/fs_wasip1.go': [
          first('pathLen size, openmode int, perm uint32) (int, error)', creating),
          ['errno := path_create_directory', creating + '; errno := path_create_directory'],
          first('func setDefaultMode(st *Stat_t)', 'if addDetails(st) { return }'),
          first('func Chmod(path string, mode uint32) error', 'if hasSystem && path != "" { return chmod(path, mode) }'),
          first('func Fchmod(fd int, mode uint32) error', 'if hasSystem { return ask(askChmod, int64(fd), 0, 0, 0, int64(mode)) }'),
        ],
        'src/syscall/syscall_wasip1.go':
          [first('func Umask(mask int) int', 'return result(0, 0, askUmask, int64(mask))')] + std.mapWithIndex(
            function(i, it) first('func Get%s() int' % it, 'if hasSystem { return result(%d, 0, askIdentity) }' % i),
            ['uid', 'euid', 'gid', 'egid', 'pid'],
          ),
        'src/os/stat_wasip1.go': [[
          '\t// WASI does not support unix-like',
          |||
            if fs.sys.Mode&0xf000 == 0x1000 { fs.mode |= ModeNamedPipe }
            if fs.sys.Mode != 0 { fs.mode |= FileMode(fs.sys.Mode & 0777); return }
          ||| + '//',
        ]],
        'src/os/signal/signal.go': [['\tsignalWaitUntilIdle()\n', '']],
        // The runtime cannot be entered during a call, so a goroutine asks for signals.
        'src/os/signal/signal_unix.go': [
          ['"syscall"', '"syscall"; "time"'],
          [
            'process(syscall.Signal(signal_recv()))',
            'if it := syscall.NextSignal(); it != 0 { process(it) } else { time.Sleep(20 * time.Millisecond) }',
          ],
        ] + std.mapWithIndex(
          function(i, it) first('func %sSignal(sig int)' % it, 'syscall.SetDisposition(sig, %d)' % i),
          ['disable', 'ignore', 'enable'],
        ),
        'src/time/zoneinfo_unix.go': [['//go:build unix', '//go:build wasip1']],
      },
      config:: { 'src/time/zoneinfo_wasip1.go': 'package time\n' },
    }.tree,
}
