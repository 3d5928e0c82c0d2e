;; The `main` of Ruby, for a module that is meant to be embedded in JavaScript.
(module
  (import "self" "memory" (memory 1))
  (import "self" "_initialize" (func $initialize))
  (import "self" "cabi_realloc" (func $realloc (param i32 i32 i32 i32) (result i32)))
  (import "self" "ruby-init: func(args: list<string>) -> ()" (func $init (param i32 i32)))
  (import "self" "rb-eval-string-protect: func(str: string) -> tuple<handle<rb-abi-value>, s32>"
    (func $eval (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "args_sizes_get" (func $args_sizes_get (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "args_get" (func $args_get (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))

  ;; Options such as `--version` end the initialization before it loads main.rb.
  (data $run "WasiMain.run if defined?(WasiMain); STDOUT.flush\00")

  ;; The handle of a value is the value itself.
  (func (export "canonical_abi.resource_new_rb-abi-value") (export "canonical_abi.resource_get_rb-abi-value")
    (param i32) (result i32)
    (local.get 0))

  (global $last_written (mut i32) (i32.const 1))

  (func (export "wasi_snapshot_preview1.fd_write") (param $fd i32) (param i32 i32 i32) (result i32)
    (global.set $last_written (local.get $fd))
    (call $write (local.get $fd) (local.get 1) (local.get 2) (local.get 3)))

  (func $malloc (param $size i32) (result i32)
    (call $realloc (i32.const 0) (i32.const 0) (i32.const 4) (local.get $size)))

  (func (export "_start") (local $at i32) (local $argc i32) (local $argv i32) (local $end i32) (local $n i32)
    (call $initialize)
    (local.set $at (call $malloc (i32.const 64)))
    (drop (call $args_sizes_get (local.get $at) (i32.add (local.get $at) (i32.const 4))))
    (local.set $n (local.tee $argc (i32.load (local.get $at))))
    (local.set $argv (call $malloc (i32.shl (local.get $argc) (i32.const 3))))
    (drop (call $args_get (local.get $argv) (local.tee $end (call $malloc (i32.load offset=4 (local.get $at))))))
    (local.set $end (i32.add (local.get $end) (i32.load offset=4 (local.get $at))))
    ;; Turns the pointers into pairs of pointer and length, beginning with the last.
    (loop $next
      (local.set $n (i32.sub (local.get $n) (i32.const 1)))
      (i32.store (local.get $at) (i32.load (i32.add (local.get $argv) (i32.shl (local.get $n) (i32.const 2)))))
      (i32.store offset=4 (local.get $at) (i32.sub (local.get $end) (local.tee $end (i32.load (local.get $at)))))
      (i64.store (i32.add (local.get $argv) (i32.shl (local.get $n) (i32.const 3))) (i64.load (local.get $at)))
      (br_if $next (local.get $n)))
    (call $init (local.get $argv) (local.get $argc))
    (memory.init $run (local.get $at) (i32.const 0) (i32.const 49))
    (drop (call $eval (local.get $at) (i32.const 49)))
    ;; No script has run. The module discards the reason, but errors are printed to stderr.
    (call $exit (i32.eq (global.get $last_written) (i32.const 2)))))
