;; Makes a plugin (SPEC §7.8) of a Go program for browsers. node/go.cjs is its host.
;; The argument of each call has the number of an operation in its high half, and a value in its low half.
(module
  ;; `graft` lets a glue import only from WASI, so node/adapt.cjs moves these two to the module `assize`.
  (import "wasi_snapshot_preview1" "plugin_call" (func $plugin_call (param i32 i64) (result i64)))
  (import "wasi_snapshot_preview1" "plugin_read" (func $plugin_read (param i32 i32 i32 i32)))
  (import "self" "run" (func $run (param i32 i32)))
  (import "self" "resume" (func $resume))
  (import "self" "getsp" (func $getsp (result i32)))
  (import "self" "mem" (memory 0))
  (export "memory" (memory 0))

  ;; The operands of the next operation.
  (global $first (mut i32) (i32.const 0))
  (global $second (mut i32) (i32.const 0))

  (func (export "_start"))

  (func (export "_call") (param $argument i64) (result i64) (local $value i32)
    (local.set $value (i32.wrap_i64 (local.get $argument)))
    (block $done (block $copy (block $run (block $resume (block $stack (block $second (block $first
      (br_table $first $second $stack $resume $run $copy (i32.wrap_i64 (i64.shr_u (local.get $argument) (i64.const 32)))))
      (global.set $first (local.get $value)) (br $done))
      (global.set $second (local.get $value)) (br $done))
      (return (i64.extend_i32_u (call $getsp))))
      (call $resume) (br $done))
      (call $run (global.get $first) (local.get $value)) (br $done))
      (call $plugin_read (i32.const 0) (global.get $first) (global.get $second) (local.get $value)))
    (i64.const 0))

  (func $forward (param $import i64) (param $stack i32)
    (drop (call $plugin_call (i32.const 0)
      (i64.or (i64.shl (local.get $import) (i64.const 32)) (i64.extend_i32_u (local.get $stack))))))

  ;; IMPORTS
)
