;; Reads the adapter and then a module from a file on stdin, and writes a component.
;; wasip2.libsonnet fills in the world and the sizes.
(module
  (import "self" "memory" (memory 0))
  (import "self" "_initialize" (func $initialize))
  (import "self" "cabi_realloc" (func $realloc (param i32 i32 i32 i32) (result i32)))
  (import "self" "local:wasm-tools/tools#component-embed" (func $embed (param i32) (result i32)))
  (import "self" "local:wasm-tools/tools#component-new" (func $new (param i32 i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_filestat_get" (func $stat (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_read" (func $read (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "proc_exit" (func $exit (param i32)))
  (data $name "wasi_snapshot_preview1")
  (data $world %(world)s)
  (global $scratch (mut i32) (i32.const 0))

  (func $zeros (param $size i32) (result i32) (local $at i32)
    (local.set $at (call $realloc (i32.const 0) (i32.const 0) (i32.const 8) (local.get $size)))
    (memory.fill (local.get $at) (i32.const 0) (local.get $size))
    (local.get $at))

  ;; A list is an address and a size, like a buffer of WASI. Returns that address.
  (func $allocate (param $list i32) (param $size i32) (result i32)
    (i32.store (local.get $list) (call $zeros (local.get $size)))
    (i32.store offset=4 (local.get $list) (local.get $size))
    (i32.load (local.get $list)))

  ;; Traps unless a call has transferred the whole list.
  (func $check (param $list i32) (param $error i32)
    (if (i32.or (local.get $error) (i32.ne (i32.load (global.get $scratch)) (i32.load offset=4 (local.get $list))))
      (then unreachable)))

  (func $input (param $list i32) (param $size i32)
    (drop (call $allocate (local.get $list) (local.get $size)))
    (call $check (local.get $list) (call $read (i32.const 0) (local.get $list) (i32.const 1) (global.get $scratch))))

  (func $output (param $fd i32) (param $list i32)
    (call $check (local.get $list) (call $write (local.get $fd) (local.get $list) (i32.const 1) (global.get $scratch))))

  ;; Marks an option as present, and returns the address of its value.
  (func $some (param $option i32) (result i32)
    (i32.store8 (local.get $option) (i32.const 1))
    (i32.add (local.get $option) (i32.const 4)))

  ;; Returns the list in a result, or exits with its message.
  (func $unwrap (param $result i32) (result i32) (local $list i32)
    (local.set $list (i32.add (local.get $result) (i32.const 4)))
    (if (i32.load8_u (local.get $result))
      (then (call $output (i32.const 2) (local.get $list)) (call $exit (i32.const 1))))
    (local.get $list))

  (func (export "_start") (local $adapter i32) (local $options i32) (local $module i32)
    (call $initialize)
    (global.set $scratch (call $zeros (i32.const 64)))
    (local.set $adapter (call $zeros (i32.const 16)))
    (memory.init $name (call $allocate (local.get $adapter) (i32.const 22)) (i32.const 0) (i32.const 22))
    (call $input (i32.add (local.get $adapter) (i32.const 8)) (i32.const %(adapterSize)d))

    ;; The first two options are the module and the world.
    (local.set $options (call $zeros (i32.const 80)))
    (if (call $stat (i32.const 0) (global.get $scratch)) (then unreachable))
    (call $input (call $some (local.get $options))
      (i32.sub (i32.load offset=32 (global.get $scratch)) (i32.const %(adapterSize)d)))
    (memory.init $world
      (call $allocate (call $some (i32.add (local.get $options) (i32.const 12))) (i32.const %(worldSize)d))
      (i32.const 0) (i32.const %(worldSize)d))
    (local.set $module (call $unwrap (call $embed (local.get $options))))

    (call $output (i32.const 1) (call $unwrap (call $new
      (i32.load (local.get $module)) (i32.load offset=4 (local.get $module))
      (i32.const 1) (local.get $adapter) (i32.const 1))))))
