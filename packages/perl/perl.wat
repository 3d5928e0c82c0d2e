;; The `main` of Perl, for a module that is meant to be embedded.
(module
  (import "self" "memory" (memory 1))
  (import "self" "malloc" (func $malloc (param i32) (result i32)))
  (import "self" "_initialize" (func $initialize))
  (import "self" "zeroperl_init_with_args" (func $run (param i32 i32) (result i32)))
  (import "self" "zeroperl_reset" (func $reset (result i32)))
  (import "wasi_snapshot_preview1" "args_sizes_get" (func $args_sizes_get (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "args_get" (func $args_get (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (import "wasi_snapshot_preview1" "path_open"
    (func $path_open (param i32 i32 i32 i32 i32 i64 i64 i32 i32) (result i32)))

  ;; The exit code, or -1 while the script runs.
  (global $code (mut i32) (i32.const -1))

  ;; `$reset` goes on to start a new interpreter with the old switches. That begins by opening /dev/null.
  (func (export "wasi_snapshot_preview1.path_open")
    (param i32 i32) (param $path i32) (param $length i32) (param i32 i64 i64 i32 i32) (result i32)
    (if (i32.ge_s (global.get $code) (i32.const 0))
      (then
        ;; The path is `.` if /dev/null is preopened, and otherwise ends in `null`.
        (i32.eq (i32.load16_u (local.get $path)) (i32.const 0x2e))
        (i32.load (i32.add (local.get $path) (i32.sub (local.get $length) (i32.const 4))))
        (i32.eq (i32.const 0x6c6c756e))
        (if (i32.or) (then (call $exit (global.get $code))))))
    (call $path_open (local.get 0) (local.get 1) (local.get $path) (local.get $length)
      (local.get 4) (local.get 5) (local.get 6) (local.get 7) (local.get 8)))

  (func (export "_start") (local $sizes i32) (local $argc i32) (local $argv i32) (local $option i32)
    (call $initialize)
    (local.set $sizes (call $malloc (i32.const 8)))
    (drop (call $args_sizes_get (local.get $sizes) (i32.add (local.get $sizes) (i32.const 4))))
    (local.set $argc (i32.load (local.get $sizes)))
    (local.set $argv (call $malloc (i32.shl (i32.add (local.get $argc) (i32.const 1)) (i32.const 2))))
    (i32.store (i32.add (local.get $argv) (i32.shl (local.get $argc) (i32.const 2))) (i32.const 0))
    (drop (call $args_get (local.get $argv) (call $malloc (i32.load offset=4 (local.get $sizes)))))
    (if (i32.eq (local.get $argc) (i32.const 2))
      (then (local.set $option (i32.load (i32.load offset=4 (local.get $argv))))))
    (global.set $code (i32.and (call $run (local.get $argc) (local.get $argv)) (i32.const 255)))
    ;; The module reports every exit during compilation as a failure, even that of `perl -v`.
    (if (i32.eq (i32.and (local.get $option) (i32.const 0xffffff)) (i32.const 0x762d (;-v;)))
      (then (global.set $code (i32.const 0))))
    ;; Runs destructors and flushes files. `zeroperl_shutdown` would do so without support for `setjmp`.
    (drop (call $reset))
    (call $exit (global.get $code))))
