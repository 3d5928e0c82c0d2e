;; Yosys captures the output of ABC, and uses `fd_renumber` as if it were `dup2`. That call closes its source, so all
;; later messages would be lost. This glue redirects the writes instead.
(module
  (import "wasi_snapshot_preview1" "fd_close" (func $close (param i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_renumber" (func $renumber (param i32 i32) (result i32)))
  (import "wasi_snapshot_preview1" "fd_write" (func $write (param i32 i32 i32 i32) (result i32)))

  ;; The descriptor that receives stdout and stderr, or 0.
  (global $capture (mut i32) (i32.const 0))

  ;; The first call with the target 1 begins the capture, and the second ends it.
  (func (export "wasi_snapshot_preview1.fd_renumber") (param $from i32) (param $to i32) (result i32)
    (if (i32.and (i32.gt_u (local.get $from) (i32.const 2)) (i32.gt_u (local.get $to) (i32.const 2)))
      (then (return (call $renumber (local.get $from) (local.get $to)))))
    (if (i32.eq (local.get $to) (i32.const 1))
      (then
        (if (global.get $capture)
          (then (drop (call $close (global.get $capture))) (global.set $capture (i32.const 0)))
          (else (global.set $capture (local.get $from))))))
    (i32.const 0))

  (func (export "wasi_snapshot_preview1.fd_close") (param $fd i32) (result i32)
    (if (result i32) (i32.eq (local.get $fd) (global.get $capture))
      (then (i32.const 0))
      (else (call $close (local.get $fd)))))

  (func (export "wasi_snapshot_preview1.fd_write") (param $fd i32) (param i32 i32 i32) (result i32)
    (if (global.get $capture)
      (then (if (i32.le_u (local.get $fd) (i32.const 2)) (then (local.set $fd (global.get $capture))))))
    (call $write (local.get $fd) (local.get 1) (local.get 2) (local.get 3))))
