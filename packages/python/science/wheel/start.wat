;; The module is a reactor, whose host calls `_initialize` and `run`.
(module
  (import "self" "_initialize" (func $initialize))
  (import "self" "run" (func $run (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (func (export "_start")
    (call $initialize)
    (call $exit (call $run))))
